"""A client of a sharded MongoDB cluster.

    client.py ROLE NODE            handles ordeal's requests
    client.py ROLE NODE MEMBERS    initiates the replica set ROLE
    client.py router NODE SHARD…   adds the shards and creates the collection

All data is in one collection, which is sharded by the hash of `_id`. A router reports a lost
connection to a shard as an ordinary write error, so few errors are definite. The driver retries
only `commitTransaction`. That cannot be turned off, so a repeated commit is never `ok`.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pymongo
from bson import Int64
from pymongo import errors
from pymongo.read_concern import ReadConcern
from pymongo.write_concern import WriteConcern

from ordeal_client import Client, Declined, Failed, Indeterminate, Request, serve

ROLE, NODE, *ARGUMENTS = sys.argv[1:]
# These ids hash into all three chunks.
ACCOUNTS = [f"account{number}" for number in range(8)]
MAJORITY = WriteConcern("majority", j=True)
# The bounds of the chunk that migrates. It has a quarter of the hashes, and the other chunks stay.
CHUNK = [{"_id": Int64(0)}, {"_id": Int64(2**62)}]

# All threads share the driver's pool, which closes a connection after a network error.
server: Any = pymongo.MongoClient(
    NODE,
    directConnection=True,
    retryWrites=False,
    retryReads=False,
    # With one server, background monitoring is only noise. The driver still checks after an error.
    serverMonitoringMode="poll",
    heartbeatFrequencyMS=3_600_000,
)
admin = server.admin.command
objects = server.ordeal.get_collection("objects", write_concern=MAJORITY)


def get(key: object, session: Any = None) -> Any:
    # In a transaction, the transaction's read concern applies.
    collection = objects.with_options(read_concern=ReadConcern("linearizable"))
    return (collection.find_one({"_id": key}, session=session) or {}).get("value")


def update(query: dict[str, Any], operator: str, value: object, **options: Any) -> bool:
    """Applies `operator` to the value of the matching document. Returns true if there was one."""
    # A write that changes nothing is not replicated, so a deposed primary could acknowledge it.
    change: dict[str, dict[str, object]] = {"$inc": {"version": 1}}
    change.setdefault(operator, {})["value"] = value
    return bool(objects.update_one(query, change, **options).matched_count)


def delete(key: object) -> None:
    """Deletes the document `key`, if there is one."""
    # A delete that finds nothing is not replicated, so a linearizable read must confirm it.
    collection = objects.with_options(read_concern=ReadConcern("linearizable"))
    if not objects.delete_one({"_id": key}).deleted_count and collection.find_one({"_id": key}):
        raise Failed("the document was not found, but exists now")


@contextmanager
def transaction(request: Request) -> Iterator[Any]:
    with pymongo.timeout(request.remaining()), server.start_session() as session:
        with request.no_effect():
            session.start_transaction(ReadConcern("snapshot"), MAJORITY)
            yield session
        session.commit_transaction()
        if session._transaction.attempt > 1:
            raise Indeterminate("the driver repeated the commit")


class Router(Client):
    def is_definite(self, error: Exception) -> bool:
        return isinstance(error, errors.DuplicateKeyError) or (
            isinstance(error, errors.OperationFailure)
            and error.has_error_label("TransientTransactionError")
        )

    def connect(self, request: Request) -> None:
        with pymongo.timeout(request.remaining()):
            admin("ping")

    def read(self, request: Request) -> Any:
        with request.no_effect(), pymongo.timeout(request.remaining()):
            if request.key is not None:
                return get(request.key)
            with transaction(request) as session:
                found = objects.find({"_id": {"$in": ACCOUNTS}}, session=session)
                return {ACCOUNTS.index(account["_id"]): account["value"] for account in found}

    def write(self, request: Request) -> None:
        with pymongo.timeout(request.remaining()):
            update({"_id": request.key}, "$set", request.value, upsert=True)

    def cas(self, request: Request) -> bool:
        old, new = request.value
        with pymongo.timeout(request.remaining()):
            if old is None:
                objects.insert_one({"_id": request.key, "value": new})
            elif not update({"_id": request.key, "value": old}, "$set", new):
                raise Failed("no match")  # Not `False`: the comparison is not a linearizable read.
        return True

    def delete(self, request: Request) -> None:
        with pymongo.timeout(request.remaining()):
            delete(request.key)

    def remove(self, request: Request) -> None:
        with pymongo.timeout(request.remaining()):
            delete(f"element-{request.value}")

    def add(self, request: Request) -> None:
        with pymongo.timeout(request.remaining()):
            if request.key is None:
                objects.insert_one({"_id": f"element-{request.value}", "element": request.value})
            else:
                update({"_id": request.key}, "$inc", request.value, upsert=True)

    def read_set(self, request: Request) -> list[int]:
        collection = objects.with_options(read_concern=ReadConcern("majority"))
        with request.no_effect(), pymongo.timeout(request.remaining()):
            return [found["element"] for found in collection.find({"element": {"$exists": True}})]

    def txn(self, request: Request) -> Any:
        with transaction(request) as session:
            for step in request.value:
                f, key, value = step
                if f == "r":
                    step[2] = get(key, session)
                else:
                    operator = "$set" if f == "w" else "$push"
                    update({"_id": key}, operator, value, upsert=True, session=session)
        return request.value

    def transfer(self, request: Request) -> None:
        source, target = (ACCOUNTS[request.value[name]] for name in ("from", "to"))
        amount = request.value["amount"]
        with transaction(request) as session:
            funded = {"_id": source, "value": {"$gte": amount}}
            if not update(funded, "$inc", -amount, session=session):
                raise Declined("insufficient funds")
            update({"_id": target}, "$inc", amount, session=session)

    def status(self, request: Request) -> dict[str, Any]:
        self.connect(request)
        return {}

    def inject(self, request: Request) -> None:
        """Injects the fault `move-chunk`, which migrates `CHUNK` to the other shard."""
        with pymongo.timeout(request.remaining()):
            owner = server.config.chunks.find_one({"min": CHUNK[0], "max": CHUNK[1]})["shard"]
            other = "shard2" if owner == "shard1" else "shard1"
            admin("moveChunk", objects.full_name, bounds=CHUNK, to=other)


class Replica(Client):
    def is_definite(self, error: Exception) -> bool:
        return isinstance(error, errors.OperationFailure)

    def status(self, request: Request) -> dict[str, Any]:
        with pymongo.timeout(request.remaining()):
            hello = admin("hello")
        if "setName" not in hello:  # The replica set has not been initiated yet.
            return {"is_leader": False}
        if not (hello["isWritablePrimary"] or hello["secondary"]):
            raise Failed("neither primary nor secondary")
        last = hello["lastWrite"]["opTime"]
        return {
            "is_leader": hello["isWritablePrimary"],
            "term": max(last["t"], 0),
            "applied": last["ts"].time << 32 | last["ts"].inc,
        }

    def step_down(self, request: Request) -> None:
        with pymongo.timeout(request.remaining()):
            admin("replSetStepDown", 3, secondaryCatchUpPeriodSecs=2)


def initiate(hosts: list[str]) -> None:
    if "setName" not in admin("hello"):
        members = [{"_id": number, "host": host} for number, host in enumerate(hosts)]
        settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
        admin("replSetInitiate", {"_id": ROLE, "members": members, "settings": settings})


def create_collection(shards: list[str]) -> None:
    for shard in shards:
        admin("addShard", shard)
    admin("balancerStop")
    # An empty collection with a hashed key starts with chunks on every shard.
    admin("shardCollection", objects.full_name, key={"_id": "hashed"})
    if not server.config.chunks.find_one({"min": CHUNK[1]}):
        admin("split", objects.full_name, middle=CHUNK[1])
    for account in ACCOUNTS:
        update({"_id": account}, "$set", 100, upsert=True)


if not ARGUMENTS:
    serve(Router if ROLE == "router" else Replica)
elif ROLE == "router":
    create_collection(ARGUMENTS)
else:
    initiate(ARGUMENTS[0].split(","))
