"""Sends operations to n1, and a removal to the member itself, which exits without a response."""

import json
import socket
import sys

own_ip, first_ip, removals = sys.argv[1:]


def send(ip, line):
    with socket.create_connection((ip, 8080), 5) as server:
        server.sendall(line.encode())
        return json.loads(server.makefile().readline())


def perform(request, line):
    # Every request fails while the client's own node is down.
    send(own_ip, "{}\n")
    if request["f"] == "status":
        return {"is_leader": own_ip == first_ip, "members": send(first_ip, line)}
    if request["f"].endswith("-member") and removals == "committed":
        send(first_ip, json.dumps({"f": "toggle", "name": request["value"]["name"]}) + "\n")
    return send(request["value"]["ip"] if request["f"] == "remove-member" else first_ip, line)


print("ready", flush=True)
for line in sys.stdin:
    request = json.loads(line)
    try:
        response = {"ok": perform(request, line)}
    except (OSError, ValueError) as error:
        response = {"info": repr(error)}
    print(json.dumps({"id": request["id"], **response}), flush=True)
