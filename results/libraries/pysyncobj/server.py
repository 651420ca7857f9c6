"""A key-value store on PySyncObj: server.py IP PORT DIRECTORY RAFT_PORT IP:RAFT_PORT,… [no-snapshots]

It uses the library's default settings, with a journal and a dump file. With `no-snapshots`, it
never compacts its log. Reads go through the log, because the library's local reads may be stale.
"""

from __future__ import annotations

import json
import logging
import socketserver
import sys
from typing import Any

from pysyncobj import SyncObj, SyncObjConf, SyncObjConsumer, SyncObjException, replicated


class Values(SyncObjConsumer):  # type: ignore[misc]
    """The replicated state. As a consumer, it exists before the library's thread starts."""

    def __init__(self) -> None:
        super().__init__()
        self.registers: dict[int, Any] = {}
        self.elements: list[int] = []

    @replicated  # type: ignore[untyped-decorator]
    def execute(self, f: str, key: int, value: Any) -> Any:
        if f == "read":
            return self.registers.get(key)
        if f == "read-set":
            return list(self.elements)
        if f == "cas":
            if self.registers.get(key) != value[0]:
                return False
            self.registers[key] = value[1]
            return True
        if f == "add":
            self.elements.append(value)
        elif f == "write":
            self.registers[key] = value
        return None


def respond(f: str, key: int, value: Any, seconds: float) -> dict[str, Any]:
    if f == "status":
        term, applied = raft.raftCurrentTerm, raft.raftLastApplied
        return {"ok": {"is_leader": raft._isLeader(), "term": term, "applied": applied}}
    if f == "compact":
        raft.forceLogCompaction()
        return {"ok": None}
    try:
        return {"ok": values.execute(f, key, value, sync=True, timeout=seconds)}
    except SyncObjException as error:
        # The library does not promise for any error that no later leader commits the command.
        return {"info": f"PySyncObj error {error.errorCode}"}


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        try:
            for line in self.rfile:
                if line.endswith(b"\n"):
                    response = respond(**json.loads(line)["Client"])
                    self.wfile.write(json.dumps(response).encode() + b"\n")
        except ConnectionError:
            return  # The client has timed out.


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


ip, port, directory, raft_port, peers, *flags = sys.argv[1:]
logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
configuration = SyncObjConf(
    journalFile=f"{directory}/journal",
    fullDumpFile=f"{directory}/dump",
    onStateChanged=lambda old, new: logging.info("state %s -> %s", old, new),
)
if "no-snapshots" in flags:
    configuration.logCompactionMinEntries = configuration.logCompactionMinTime = sys.maxsize
address, values = f"{ip}:{raft_port}", Values()
others = [peer for peer in peers.split(",") if peer != address]
raft = SyncObj(address, others, configuration, consumers=[values])
Server((ip, int(port)), Handler).serve_forever()
