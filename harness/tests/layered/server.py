"""A store of registers (--data) that never syncs, or a proxy in front of it (--store)."""

import argparse
import itertools
import json
import os
import socket
import socketserver
import threading
from pathlib import Path

parser = argparse.ArgumentParser()
for name in ("host", "bug", "--data", "--store", "--version"):
    parser.add_argument(name)
parser.add_argument("--founder", action="store_true")
args = parser.parse_args()
lock, values, frozen = threading.Lock(), {}, threading.Event()
writes = itertools.count(1)

assert socket.gethostname() == args.host and os.getuid() == 4242
for directory in ("/tmp", "/dev/shm"):
    Path(directory, f"layered-{args.host}").touch()
    assert len(list(Path(directory).glob("layered-*"))) == 1
assert os.stat("/dev/shm").st_dev != os.stat("/tmp").st_dev
if args.data:
    log = Path(args.data, "log").open("a+")  # noqa: SIM115
    log.seek(0)
    values.update(json.loads(line) for line in log)
is_first_start = not values
if args.bug == "sdk":
    from antithesis.assertions import always, sometimes
if args.bug == "garbage":
    Path(os.environ["ANTITHESIS_OUTPUT_DIR"], "sdk.jsonl").write_text('{"antithesis_assert": 1}\n')
print(f"started version={args.version} founder={args.founder}", flush=True)


def store(f, key, value):
    if f == "read":
        return {"ok": values.get(key)}
    if frozen.is_set():
        return {"fail": "read-only"}
    if f == "cas" and values.get(key) != value[0]:
        return {"ok": False}
    if args.bug == "restart" and is_first_start and next(writes) == 10:
        print("PANIC: failpoint", flush=True)
        os._exit(1)
    values[key] = value[1] if f == "cas" else value
    print(json.dumps([key, values[key]]), file=log, flush=True)
    if args.bug == "log":
        print("PANIC: the index is corrupt", flush=True)
    if args.bug == "sdk":
        sometimes(f == "cas", "a compare-and-set succeeded", {})
        always(len(values) < 2, "the cache holds one key", {"keys": len(values)})
    return {"ok": True}


def forward(line):
    outcome = "fail"
    try:
        with socket.create_connection((args.store, 8080), 0.5) as server:
            outcome = "info"
            server.sendall(line)
            return json.loads(server.makefile().readline())
    except (OSError, ValueError) as error:
        return {outcome: repr(error)}


def respond(line):
    request = json.loads(line)
    match request["f"]:
        case "status":
            return {"ok": {"applied": 1, "digest": args.host if args.bug == "digest" else "same"}}
        case "inject":
            print("PANIC: failpoint", flush=True)
            threading.Timer(0.3, os._exit, [1]).start()
        case "compact":
            print("compacted", flush=True)
        case "freeze":
            frozen.set()
        case "thaw":
            frozen.clear()
        case "is-frozen":
            return {"ok": frozen.is_set()}
        case "ready":
            pass
        case _ if args.store:
            return forward(line)
        case _:
            with lock:
                return store(**request)
    return {"ok": True}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        if line := self.rfile.readline():
            self.wfile.write(json.dumps(respond(line)).encode() + b"\n")


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


Server((args.host, 8080), Handler).serve_forever()
