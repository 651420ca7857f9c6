"""Implements an inventory on the key-value server that `ordeal target new` creates."""

import sys
from http.client import HTTPConnection

from ordeal_client import Client, Declined, Failed, Indeterminate, Request, serve


class Inventory(Client):
    def count(self, request: Request) -> int:
        return int(self.get(request) or 0)

    def restock(self, request: Request) -> None:
        self.change(request, request.value)

    def sell(self, request: Request) -> bool:
        return self.change(request, -request.value)

    def change(self, request: Request, amount: int) -> bool:
        """Adds `amount` with a conditional write, unless the stock would become negative."""
        old = self.get(request)
        new = int(old or 0) + amount
        if new < 0:
            return False
        status, _ = self.send(request, "PUT", str(new), {"If-Match": old})
        if status == 412:
            raise Declined("the stock has changed")
        if status != 200:
            raise (Failed if status == 503 else Indeterminate)(f"status {status}")
        return True

    def get(self, request: Request) -> str:
        with request.no_effect():
            status, body = self.send(request, "GET", None, {})
            if status not in (200, 404):
                raise Failed(f"status {status}")
        return body

    def send(
        self, request: Request, method: str, body: str | None, headers: dict[str, str]
    ) -> tuple[int, str]:
        http = HTTPConnection(sys.argv[1], timeout=request.remaining())
        try:
            http.request(method, f"/{request.key}", body, headers)
            response = http.getresponse()
            return response.status, response.read().decode()
        finally:
            http.close()


serve(Inventory)
