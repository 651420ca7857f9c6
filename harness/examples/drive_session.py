"""Tests a failover through `ordeal session --json`. Arguments are passed on to ordeal."""

import json
import sys
from subprocess import PIPE, Popen
from typing import Any

COMMAND = ["ordeal", "session", "--json", "--nodes", "3", *sys.argv[1:]]

with Popen(COMMAND, stdin=PIPE, stdout=PIPE, text=True) as session:

    def send(line: str) -> Any:
        """Sends one line, and returns its response."""
        assert session.stdin and session.stdout
        print(line, file=session.stdin, flush=True)
        response = json.loads(session.stdout.readline() or sys.exit("the session has ended"))
        if not response["ok"]:
            sys.exit(f"{line}: {response['message']}")
        return response

    send("let $old = $leader")
    send("inject kill $old")
    send("expect leader is not $old within 30s")
    send("wait ok 50 within 30s")
    for node in send("status")["nodes"]:
        print(node["node"], node["role"] or node["state"])
    send("heal all")
    verdict = send("quit")
    print(verdict["message"], verdict["directory"])
    sys.exit(verdict["exit_code"])
