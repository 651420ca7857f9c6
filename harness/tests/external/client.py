"""The client of a cluster that consists of files: client.py STATE HOST PREFIX.

Each register is a file in STATE. A node serves unless STATE has the file HOST.down.
"""

import fcntl
import json
import sys
from pathlib import Path
from typing import Any

from ordeal_client import Client, Failed, Request, serve

STATE, HOST, PREFIX = Path(sys.argv[1]), sys.argv[2], sys.argv[3]


class Files(Client):
    def status(self, request: Request) -> dict[str, Any]:
        if (STATE / f"{HOST}.down").exists():
            raise Failed("the node is down")
        return {}

    def read(self, request: Request) -> Any:
        self.status(request)
        with open(STATE / f"{PREFIX}{request.key}", "a+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            return json.loads(file.read() or "null")

    def write(self, request: Request) -> None:
        self.status(request)
        with open(STATE / f"{PREFIX}{request.key}", "a+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.truncate(0)
            json.dump(request.value, file)


serve(Files)
