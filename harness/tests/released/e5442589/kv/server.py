"""A small replicated key-value server, to be replaced by your own.

  server.py ID DATA IP:PORT,IP:PORT,… --reads=local|primary

  GET /KEY                 200 and the value, or 404
  PUT /KEY  value          200; with `If-Match: OLD` only if that is the value (empty: none), else 412

n1 keeps a log, synced before it answers, and sends it on to the others in the background.
"""
import http.client, json, os, sys, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

me, data, nodes, reads = int(sys.argv[1]), sys.argv[2], sys.argv[3].split(","), sys.argv[4][8:]
is_primary = me == 1
lock, log, values = threading.Lock(), [], {}


def apply(entry):
    log.append(entry)
    values[entry[0]] = entry[1]


def write(key, value, expected):
    with lock:
        if expected is not None and values.get(key, "") != expected:
            return 412
        file.write(json.dumps([key, value]) + "\n")
        try:
            file.flush()
            os.fsync(file.fileno())
        except OSError:
            os._exit(1)  # nobody knows what the disk has
        apply([key, value])
        return 200


def send_on(node):
    """Keeps one other node up to date."""
    has = 0
    while True:
        try:
            with lock:
                news = log[has:]
            has = json.loads(ask(node, "POST", "/", json.dumps([has, news]))[1])
        except (OSError, http.client.HTTPException, ValueError):
            pass
        time.sleep(0.02)


def ask(node, *request):
    connection = http.client.HTTPConnection(node, timeout=2)
    try:
        connection.request(*request)
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def pass_on(self, body=b""):
        """n1 knows."""
        headers = {name: self.headers[name] for name in ["If-Match"] if name in self.headers}
        try:
            self.answer(*ask(nodes[0], self.command, self.path, body, headers))
        except ConnectionRefusedError:
            self.answer(503)  # nothing was sent
        except (OSError, http.client.HTTPException):
            self.answer(504)  # it may have happened

    def do_GET(self):
        if reads == "primary" and not is_primary:
            return self.pass_on()
        with lock:
            value = values.get(self.path)
        self.answer(404) if value is None else self.answer(200, value.encode())

    def body(self):
        """The whole of it, or none: half a request asks for nothing."""
        size = int(self.headers["Content-Length"])
        body = self.rfile.read(size)
        self.close_connection = len(body) < size
        return None if self.close_connection else body

    def do_PUT(self):
        body = self.body()
        if body is None:
            return
        if not is_primary:
            return self.pass_on(body)
        self.answer(write(self.path, body.decode(), self.headers["If-Match"]))

    def do_POST(self):
        """News from n1: where they begin, and what they are."""
        start, news = json.loads(self.body() or "[0, []]")
        with lock:
            if start <= len(log):
                for entry in news[len(log) - start:]:
                    apply(entry)
            self.answer(200, str(len(log)).encode())

    def log_message(self, *_):
        pass


if is_primary:
    path = os.path.join(data, "log")
    if os.path.exists(path):
        lines = open(path).read().split("\n")
        for line in lines[:-1]:  # the last one has no end if it was cut short
            apply(json.loads(line))
        with open(path, "r+") as whole:
            whole.truncate(sum(len(line) + 1 for line in lines[:-1]))
    file = open(path, "a")
    for node in nodes[1:]:
        threading.Thread(target=send_on, args=(node,), daemon=True).start()
ip, port = nodes[me - 1].rsplit(":", 1)
ThreadingHTTPServer((ip, int(port)), Handler).serve_forever()
