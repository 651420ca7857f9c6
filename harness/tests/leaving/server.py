"""Keeps registers in memory, and exits with 0 some seconds after a request to leave."""

import json
import socket
import sys
import time
from pathlib import Path

marker = Path(sys.argv[1], "marker")
print(f"started has_data={marker.exists()}", flush=True)
marker.touch()
values = {}
members = {"n1", "n2", "n3"}
listener = socket.create_server(("0.0.0.0", 8080))
while True:
    with listener.accept()[0] as client:
        match json.loads(client.makefile().readline() or "null"):
            case {"f": "remove-member"}:
                break
            case {"f": "toggle", "name": name}:
                members ^= {name}
                client.sendall(b"null\n")
            case {"f": "status"}:
                client.sendall(json.dumps(sorted(members)).encode() + b"\n")
            case {"f": "write", "key": key, "value": value}:
                values[key] = value
                client.sendall(b"null\n")
            case {**request}:
                client.sendall(json.dumps(values.get(request.get("key"))).encode() + b"\n")
listener.close()
time.sleep(float(sys.argv[2]))
