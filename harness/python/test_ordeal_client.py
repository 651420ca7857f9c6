"""Tests `ordeal_client` through a client process that talks to a loopback socket."""

import json
import socket
import subprocess
import sys
import time
import unittest
from pathlib import Path

CLIENT = """
import socket, sys
from ordeal_client import Client, Declined, Failed, Indeterminate, serve

class Stub(Client):
    def connect(self, request):
        self.socket = socket.create_connection(("127.0.0.1", int(sys.argv[1])))

    def close(self):
        self.socket.close()

    def is_definite(self, error):
        return "definite" in str(error)

    def read_set(self, request):
        print("stray output")
        request.node, request.term, request.index = "n2", 3, 0
        return [request.key, request.value, request.process, request.objects]

    def status(self, request):
        return request.remaining()

    def throw(self, request):
        request.taken = 0
        raise eval(request.value)

    def throw_early(self, request):
        with request.no_effect():
            self.throw(request)

    def dequeue(self, request):
        request.taken = 5
        return self.socket.recv(1).decode()

    def txn(self, request):
        with request.no_effect():
            self.socket.recv(1)
        self.socket.sendall(b"COMMIT")
        self.socket.recv(1)

    def generate(self, request):
        return b"not JSON"

serve(Stub)
"""


class ClientTest(unittest.TestCase):
    def setUp(self):
        self.node = socket.create_server(("127.0.0.1", 0))
        self.node.settimeout(10)
        self.addCleanup(self.node.close)
        self.client = self.start()

    def start(self):
        client = subprocess.Popen(
            [sys.executable, "-B", "-c", CLIENT, str(self.node.getsockname()[1])],
            cwd=Path(__file__).parent,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(client.__exit__, None, None, None)
        self.addCleanup(client.kill)
        self.assertEqual(client.stdout.readline(), "ready\n")
        return client

    def send(self, f, timeout_ms=10_000, **fields):
        request = {"f": f, "timeout_ms": timeout_ms, **fields}
        print(json.dumps(request), file=self.client.stdin, flush=True)

    def receive(self):
        return json.loads(self.client.stdout.readline())

    def call(self, f, **fields):
        self.send(f, **fields)
        return self.receive()

    def accept(self):
        connection, _ = self.node.accept()
        connection.settimeout(10)
        self.addCleanup(connection.close)
        return connection

    def test_fields_reach_the_operation_and_the_response(self):
        response = self.call("read-set", id=7, key=1, value=2, process=3, objects="lists")
        expected = {"id": 7, "ok": [1, 2, 3, "lists"], "node": "n2", "term": 3, "index": 0}
        self.assertEqual(response, expected)

    def test_protocol_1_names_are_accepted(self):
        print('{"f":"look","within_ms":10000}', file=self.client.stdin, flush=True)
        self.assertTrue(0 < self.receive()["ok"] <= 9)

    def test_exception_determines_the_outcome(self):
        for f, error, expected in [
            ("throw", "Failed('no')", {"fail": "no"}),
            ("throw", "Declined('held')", {"fail": "held", "declined": True}),
            ("throw", "OSError('reset')", {"info": "OSError: reset", "taken": 0}),
            ("throw", "OSError('definite')", {"fail": "OSError: definite"}),
            ("throw", "Indeterminate('indefinite')", {"info": "indefinite", "taken": 0}),
            ("throw-early", "OSError('reset')", {"fail": "OSError: reset"}),
            ("throw-early", "Declined('held')", {"fail": "held", "declined": True}),
            ("watch", None, {"fail": "unsupported operation: watch"}),
        ]:
            with self.subTest(f=f, error=error):
                self.assertEqual(self.call(f, value=error), expected)
                self.assertEqual(self.accept().recv(1), b"", "the connection must be closed")

    def test_refused_connection_fails(self):
        self.node.close()
        for _ in range(2):
            self.assertIn("ConnectionRefusedError", self.call("dequeue")["fail"])

    def test_connection_is_reused_after_success(self):
        self.call("status")
        self.accept().sendall(b"x")
        self.assertEqual(self.call("dequeue"), {"ok": "x"})

    def test_bug_ends_the_process_with_a_traceback(self):
        bugs = {"throw": "NameError", "throw-early": "NameError", "generate": "TypeError"}
        for f, error in bugs.items():
            with self.subTest(f=f):
                self.send(f, value="misspelled")
                self.assertEqual(self.client.wait(10), 1)
                self.assertEqual(self.client.stdout.read(), "")
                self.assertRegex(self.client.stderr.read(), f"(?s)Traceback.*{error}")
                self.client = self.start()

    def test_blocked_operation_gets_one_response(self):
        start = time.monotonic()
        self.assertEqual(self.call("dequeue", timeout_ms=400), {"info": "timeout", "taken": 5})
        self.assertGreater(time.monotonic() - start, 0.36)
        connection = self.accept()
        connection.sendall(b"x")
        self.assertEqual(connection.recv(1), b"", "a late client must be closed")
        self.assertEqual(self.call("status", id=2)["id"], 2)

    def test_blocked_operations_do_not_delay_others(self):
        for number in range(40):
            self.send("dequeue", id=number, timeout_ms=60_000)
        self.assertIn("ok", self.call("status"))
        self.assertEqual(self.call("dequeue", id=40, timeout_ms=50)["id"], 40)

    def test_timeout_before_commit_fails_and_prevents_it(self):
        self.assertEqual(self.call("txn", timeout_ms=300), {"fail": "timeout"})
        connection = self.accept()
        connection.sendall(b"x")
        self.assertEqual(connection.recv(6), b"")

    def test_timeout_after_commit_is_indeterminate(self):
        self.send("txn", timeout_ms=400)
        self.accept().sendall(b"x")
        self.assertEqual(self.receive(), {"info": "timeout"})

    def test_end_of_input_waits_only_for_responses(self):
        self.send("dequeue", id=1, timeout_ms=100)
        self.client.stdin.close()
        self.assertEqual(self.receive()["id"], 1)
        self.assertEqual(self.client.wait(10), 0)


if __name__ == "__main__":
    unittest.main()
