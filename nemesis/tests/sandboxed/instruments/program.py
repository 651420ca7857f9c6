"""Usage: program.py DIRECTORY IP PORT. See ../instruments.rs."""

import os
import socket
import subprocess
import sys
import threading
import time


def main(directory: str, ip: str, port: str) -> None:
    before = time.time_ns()
    assert before <= time.clock_gettime_ns(time.CLOCK_REALTIME) <= time.time_ns()
    print("clocks agree")

    began = time.monotonic()
    assert not threading.Event().wait(0.02)
    assert time.monotonic() - began >= 0.02
    print("wait timed out on time")

    os.chdir(directory)
    with open("new", "wb", buffering=0) as file:
        file.write(b"hello")
        os.fsync(file)
    os.rename("new", "file")
    status = os.stat("file")
    assert before <= status.st_mtime_ns <= time.time_ns()
    print(f"file has {status.st_size} bytes and a current time")

    with socket.create_connection((ip, int(port))) as stream:
        stream.sendall(b"ping")
        print("server sent", stream.recv(4, socket.MSG_WAITALL).decode())

    print("child exited with", subprocess.run(["sh", "-c", "exit 7"], check=False).returncode)


if __name__ == "__main__":
    main(*sys.argv[1:])
