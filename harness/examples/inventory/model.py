"""Specifies the stock of one product, which is never negative."""

import json
import sys
from typing import Any


def step(stock: int, request: dict[str, Any]) -> tuple[bool, int]:
    """Returns whether the output is possible, and the next stock."""
    f, amount = request["input"]["f"], request["input"]["value"]
    is_unknown = "output" not in request
    if f == "restock":
        return True, stock + amount
    if f == "sell":
        is_sold = stock >= amount
        return is_unknown or request["output"] == is_sold, stock - amount if is_sold else stock
    return is_unknown or request["output"] == stock, stock


print("ready", flush=True)
for line in sys.stdin:
    request = json.loads(line)
    ok, state = (True, 0) if request["type"] == "init" else step(request["state"], request)
    print(json.dumps({"ok": ok, "state": state}), flush=True)
