"""Three groups on three nodes, two in each. The data and the leaders' locks are in shared files."""

import fcntl
import json
import socketserver
import sys
import threading
from pathlib import Path

IP, NODE, SHARED, DATA, FRAGILE, LAST_KEY = sys.argv[1:]
SHARED, DATA, GROUPS = Path(SHARED), Path(DATA), "abc"
OWN = [GROUPS[int(NODE) - 1], GROUPS[int(NODE) % 3]]
locks = {}


def campaign(group):
    lock = (SHARED / f"lock-{group}").open("w")
    fcntl.flock(lock, fcntl.LOCK_EX)
    locks[group] = lock


def answer(f, key, value):
    if f == "status":
        return {"result": {"groups": {group: {"is_leader": group in locks} for group in OWN}}}

    group, file = GROUPS[min(key, int(LAST_KEY)) % 3], SHARED / str(key)
    if f == "write" and FRAGILE in (group, group + NODE) and (SHARED / "broken").exists():
        return {"group": group}
    if f == "write":
        draft = SHARED / f"draft-{value}"
        draft.write_text(str(value))
        draft.replace(file)
    is_read = f == "read" and file.exists()
    return {"group": group, "result": int(file.read_text()) if is_read else None}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(json.dumps(answer(*json.loads(line))).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 64


if (DATA / "started").exists():
    (SHARED / "broken").touch()
(DATA / "started").touch()
for own in OWN:
    threading.Thread(target=campaign, args=[own], daemon=True).start()
Server((IP, 7000), Handler).serve_forever()
