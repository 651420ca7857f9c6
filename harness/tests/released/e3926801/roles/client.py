import json
import socket
import sys

from ordeal_client import Client, Failed, Indeterminate, serve


class Layered(Client):
    def call(self, request):
        with request.no_effect():
            server = socket.create_connection((sys.argv[1], 8080), request.remaining())
        with server:
            line = {"f": request.f, "key": request.key, "value": request.value}
            server.sendall(json.dumps(line).encode() + b"\n")
            response = json.loads(server.makefile().readline())
        if "ok" not in response:
            raise (Failed if "fail" in response else Indeterminate)(str(response))
        return response["ok"]

    read = write = cas = status = inject = call


serve(Layered)
