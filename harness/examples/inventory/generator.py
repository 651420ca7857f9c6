"""Generates restocks, sales and counts. Each key is a product."""

import json
import random
import sys
from typing import Any

PROBE_KEY = 1_000_000


def respond(request: dict[str, Any]) -> Any:
    if request["type"] == "probe":
        return [{"f": "restock", "key": PROBE_KEY, "value": 1}, {"f": "count", "key": PROBE_KEY}]
    if request["type"] == "final":
        return [{"f": "count", "key": key} for key in request["keys"]]
    rng = random.Random(request["seed"])
    # Move on to new keys, because the search is fastest if each key has a short history.
    key = request["count"] // 50 * 3 + rng.randrange(3)
    f = rng.choice(["restock", "sell", "count"])
    return {"f": f, "key": key, "value": None if f == "count" else rng.randint(1, 5)}


print("ready", flush=True)
for line in sys.stdin:
    print(json.dumps(respond(json.loads(line))), flush=True)
