"""Implements an inventory on the key-value server that `ordeal target new` creates."""

import sys

from ordeal_client import Declined, Failed, HttpClient, Request, serve


class Inventory(HttpClient):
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

        path, condition = f"/{request.key}", {"If-Match": old}
        response = self.call(
            request, "PUT", path, body=str(new), headers=condition, accept=[412, 503]
        )
        if response.status == 412:
            raise Declined("the stock has changed")
        if response.status == 503:
            raise Failed(response)
        return True

    def get(self, request: Request) -> str:
        with request.no_effect():
            return self.call(request, "GET", f"/{request.key}", accept=[404]).text


serve(lambda: Inventory(sys.argv[1]))
