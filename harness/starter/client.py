"""ordeal client for one node: reads JSON requests on stdin and writes JSON responses on stdout.

ok: the operation took effect, with this result.
fail: it definitely did not take effect, for example because no connection was established.
info: the outcome is unknown, for example because the connection broke after the request was sent.
Never retry a request.
"""
import http.client, json, re, sys

connection = None


def ask(request):
    """The status and the body, or an answer that says why there are none."""
    global connection
    within = request["timeout_ms"] / 1100
    try:
        if connection is None or connection.sock is None:
            connection = http.client.HTTPConnection(sys.argv[1], timeout=within)
            connection.connect()
        connection.sock.settimeout(within)
    except OSError as error:
        connection = None
        return None, {"fail": f"not connected: {error}"}
    f, value = request["f"], request["value"]
    path, headers = f"/{request['key']}", {}
    if f == "cas":
        headers["If-Match"] = "" if value[0] is None else str(value[0])
        value = value[1]
    try:
        connection.request("GET" if f == "read" else "PUT", path, None if f == "read" else str(value), headers)
        response = connection.getresponse()
        return response.status, response.read()
    except Exception as error:  # whatever it was, the request may have arrived
        connection.close()
        connection = None
        return None, {"info": repr(error)}


def value_of(body):
    """What the node says is handed on, also where it is no number: nobody wrote such a thing."""
    is_number = re.fullmatch(rb"[+-]?\d{1,18}", body)
    return int(body) if is_number else body.decode(errors="replace")


def answer(request):
    status, body = ask(request)
    if status is None:
        return body
    if status == 503:
        return {"fail": "the node could not reach n1"}
    if request["f"] == "read" and status in (200, 404):
        return {"ok": value_of(body) if status == 200 else None}
    if request["f"] == "cas" and status in (200, 412):
        return {"ok": status == 200}
    return {"ok": None} if status == 200 else {"info": f"status {status}"}


print("ready", flush=True)
for line in sys.stdin:
    request = json.loads(line)
    print(json.dumps({"id": request["id"], **answer(request)}), flush=True)
