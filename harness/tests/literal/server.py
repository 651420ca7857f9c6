"""A store on one node, for tests/cli/literal_commands.rs.

usage: server.py PORT [FILE...]

It prints each FILE at its start, and appends an `x` to it durably. It keeps its data in `state/`.
"""

import json
import os
import socket
import sys
from pathlib import Path


def append(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())


def apply(request):
    if request["f"] == "write":
        values[request["key"]] = request["value"]
    return values.get(request.get("key"))


files = [Path(name) for name in sys.argv[2:]]
print("found", *(path.read_text() if path.exists() else "-" for path in files), flush=True)
for path in files:
    append(path, "x")

values = {}
log = Path("state/log")
for line in log.read_text().splitlines() if log.exists() else []:
    apply(json.loads(line))

server = socket.create_server(("", int(sys.argv[1])))
while True:
    connection, _ = server.accept()
    with connection:
        try:
            line = connection.makefile().readline()
            request = json.loads(line)
            if request["f"] == "write":
                append(log, line)
            connection.sendall(json.dumps(apply(request)).encode())
        except (OSError, ValueError):
            pass
