"""Forwards each request to server.py, and leaves a secret for the nodes."""

import json
import os
import socket
import sys
from pathlib import Path

if "ORDEAL_SECRETS" in os.environ:
    Path(os.environ["ORDEAL_SECRETS"], "client").touch()

print("ready", flush=True)
for line in sys.stdin:
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), 5) as server:
            server.sendall(line.encode())
            response = {"ok": json.load(server.makefile())}
    except (OSError, ValueError) as error:
        response = {"info": repr(error)}
    print(json.dumps({"id": json.loads(line)["id"], **response}), flush=True)
