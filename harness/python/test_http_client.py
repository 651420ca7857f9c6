"""Tests `HttpClient` against an HTTP server on the loopback interface."""

import json
import re
import socket
import subprocess
import sys
import threading
import time
import unittest
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from ordeal_client import Failed, HttpClient, Indeterminate, Request

HOST = "127.0.0.2"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
# The bytes with which each path answers before it closes the connection.
RAW = {
    "/silent": b"",
    "/short": b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n12",
    "/short-chunks": CHUNKED + b"2\r\n12\r\n",
    "/chunks": CHUNKED + b"2\r\n12\r\n1\r\n3\r\n0\r\n\r\n",
    "/unsized": b"HTTP/1.0 200 OK\r\n\r\n123",
    "/close": b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
}
# The start of each response that never ends, the part that it repeats, and the pause in seconds.
ENDLESS = {
    "/flood": (CHUNKED, b"400\r\n" + b"x" * 1024 + b"\r\n", 0),
    "/slow-body": (CHUNKED, b"1\r\nx\r\n", 0.01),
    "/slow-head": (b"HTTP/1.1 200 OK\r\nX: ", b"x", 0.01),
}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.received.append((self.client_address, self.headers, self.body))
        if self.path in RAW:
            self.wfile.write(RAW[self.path])
            self.close_connection = True
        elif self.path in ENDLESS:
            self.repeat(*ENDLESS[self.path])
        elif self.path.startswith("/kv/"):
            self.access_register()
        else:
            self.reply(int(self.path[1:]), self.body)

    do_GET = do_PUT = do_POST = respond

    def reply(self, status, body=b""):
        head = f"HTTP/1.1 {status} X\r\nLocation: /200\r\nContent-Length: {len(body)}\r\n\r\n"
        self.wfile.write(head.encode() + body)

    def repeat(self, start, part, pause):
        self.close_connection = True
        with suppress(OSError):
            self.wfile.write(start)
            while True:
                self.wfile.write(part)
                time.sleep(pause)

    def access_register(self):
        value = self.server.values.get(self.path)
        if self.command == "GET":
            self.reply(404 if value is None else 200, json.dumps({"value": value}).encode())
            return
        change = json.loads(self.body)
        if change.get("expect", value) != value:
            self.reply(409)
            return
        self.server.values[self.path] = change["value"]
        self.reply(204)


class Server(ThreadingHTTPServer):
    def __init__(self):
        self.received, self.values, self.has_closed = [], {}, threading.Event()
        super().__init__((HOST, 0), Handler)
        self.address = f"{HOST}:{self.server_address[1]}"

    def server_bind(self):
        """Binds without the inherited lookup of the host's name."""
        self.socket.bind(self.server_address)
        self.server_address = self.socket.getsockname()

    def close_request(self, request):
        super().close_request(request)
        self.has_closed.set()


def operation(timeout_ms=10_000):
    return Request({"f": "write", "timeout_ms": timeout_ms})


class HttpClientTest(unittest.TestCase):
    def setUp(self):
        self.server = self.start_server()
        self.client = HttpClient(self.server.address, headers={"Token": "a"}, max_bytes=10_000)
        self.addCleanup(self.client.close)

    def start_server(self):
        server = Server()
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def refusing_address(self):
        unused = socket.socket()
        self.addCleanup(unused.close)
        unused.bind((HOST, 0))
        return f"{HOST}:{unused.getsockname()[1]}"

    def post(self, path, request=None, **arguments):
        return self.client.call(request or operation(), "POST", path, **arguments)

    def test_content_and_headers_reach_the_server(self):
        response = self.post("/200", json={"a": [1]}, headers={"Extra": "b"})
        self.assertEqual((response.status, response.json()), (200, {"a": [1]}))
        self.assertEqual(response.headers["location"], "/200")
        headers = self.server.received[0][1]
        sent = [headers[name] for name in ("Token", "Extra", "Content-Type")]
        self.assertEqual(sent, ["a", "b", "application/json"])

        self.assertEqual(self.post("/200", body="é", headers={"token": "c"}).text, "é")
        self.assertEqual(self.server.received[1][1].get_all("Token"), ["c"])
        self.assertEqual(self.post("/200", json=0).json(), 0)
        self.assertIsNone(self.post("/204").json())
        self.assertRaises(Indeterminate, self.post("/200", body="<html>").json)
        self.assertRaises(TypeError, self.post, "/200", json=1, body="1")

    def test_operations_share_one_connection(self):
        for path in ("/200", "/204", "/404", "/200"):
            self.post(path, accept=[404])
        self.assertEqual(len({peer for peer, _, _ in self.server.received}), 1)

    def test_closed_idle_connection_is_replaced(self):
        self.post("/close")
        self.assertTrue(self.server.has_closed.wait(10))
        self.assertEqual(self.post("/200", body="new").text, "new")
        self.assertEqual(len(self.server.received), 2)

    def test_call_can_go_to_another_server(self):
        other = self.start_server()
        self.post("/200")
        self.post("/200", address=other.address)
        self.post("/200")
        self.assertEqual([len(self.server.received), len(other.received)], [2, 1])

    def test_only_the_address_of_a_node_is_reported(self):
        request = operation()
        self.post("/200", request)
        self.assertEqual(request.node, HOST)

        request, proxy = operation(), HttpClient(self.server.address, is_node=False)
        self.addCleanup(proxy.close)
        proxy.call(request, "GET", "/200")
        self.assertIsNone(request.node)

    def test_other_statuses_are_indeterminate_and_not_followed(self):
        for count, status in enumerate([307, 404, 503], 1):
            with self.assertRaisesRegex(Indeterminate, f"HTTP {status} why"):
                self.post(f"/{status}", body="why")
            self.assertEqual(len(self.server.received), count)

    def test_refused_connection_fails_only_before_any_effect(self):
        address, request = self.refusing_address(), operation()
        self.assertRaises(Failed, self.post, "/200", request, address=address)
        with request.no_effect():
            self.post("/200", request)
        self.assertRaises(Failed, self.post, "/200", request, address=address)
        self.post("/200", request)
        self.assertRaises(Indeterminate, self.post, "/200", request, address=address)

    def test_broken_response_is_neither_a_failure_nor_resent(self):
        for path in ("/silent", "/short", "/short-chunks"):
            self.post("/200")
            self.server.received.clear()
            with self.assertRaises(Exception) as raised:
                self.post(path)
            self.assertNotIsInstance(raised.exception, Failed)
            self.assertEqual(len(self.server.received), 1)

    def test_body_needs_no_declared_length(self):
        for path in ("/unsized", "/chunks"):
            self.assertEqual(self.post(path).json(), 123)

    def test_size_of_a_response_is_bounded(self):
        self.assertEqual(len(self.post("/200", body="x" * 10_000).body), 10_000)
        for path, body in [("/200", "x" * 10_001), ("/flood", "")]:
            self.assertRaisesRegex(Indeterminate, "max_bytes", self.post, path, body=body)

    def test_trickling_response_ends_at_the_deadline(self):
        for path in ("/slow-body", "/slow-head"):
            with self.assertRaises((TimeoutError, socket.timeout)):
                self.post(path, operation(timeout_ms=300))

    def test_example_of_the_manual_is_a_complete_client(self):
        directory = Path(__file__).resolve().parent
        manual = (directory / "../../docs/reference/python-client.md").read_text()
        example = re.search(r"## HTTP and JSON.*?```python\n(.*?)```", manual, re.DOTALL)[1]
        command = [sys.executable, "-B", "-c", example, self.server.address]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}

        with subprocess.Popen(command, cwd=directory, text=True, **pipes) as client:
            self.assertEqual(client.stdout.readline(), "ready\n")
            for f, value, result in [
                ("read", None, None),
                ("write", 3, None),
                ("cas", [4, 5], False),
                ("cas", [3, 6], True),
                ("read", None, 6),
            ]:
                request = {"f": f, "key": 1, "value": value, "timeout_ms": 10_000}
                print(json.dumps(request), file=client.stdin, flush=True)
                self.assertEqual(json.loads(client.stdout.readline()), {"ok": result, "node": HOST})
