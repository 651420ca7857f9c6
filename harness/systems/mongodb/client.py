"""A client of a MongoDB replica set or sharded cluster.

    client.py ROLE NODE CONCERNS            handles ordeal's requests
    client.py ROLE NODE CONCERNS MEMBERS    initiates the replica set ROLE
    client.py router NODE CONCERNS SHARD…   adds the shards and creates the collection

All data is in one collection, which a sharded cluster splits by the hash of `_id`. Few errors are
definite: a write can take effect although its write concern fails, and a router reports a lost
connection to a shard as an ordinary write error. The driver retries only `commitTransaction`.
That cannot be turned off, so a repeated commit is never `ok`.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pymongo
from bson import Int64
from pymongo import errors
from pymongo.read_concern import ReadConcern
from pymongo.write_concern import WriteConcern

from ordeal_client import Client, Declined, Failed, Indeterminate, Request, serve

ROLE, NODE, CONCERNS, *ARGUMENTS = sys.argv[1:]
IS_STRONG = CONCERNS == "strong"
WRITES = WriteConcern("majority", j=True) if IS_STRONG else WriteConcern()
READS = ReadConcern("linearizable" if IS_STRONG else None)
TRANSACTIONS = ReadConcern("snapshot" if IS_STRONG else None)
# These ids hash into all three chunks.
ACCOUNTS = [f"account{number}" for number in range(8)]
# The bounds of the chunk that migrates. It has a quarter of the hashes, and the other chunks stay.
CHUNK = [{"_id": Int64(0)}, {"_id": Int64(2**62)}]
NAMESPACE = "ordeal.objects"

servers: dict[tuple[str, str], Any] = {}
servers_lock = threading.Lock()


def server(address: str, purpose: str = "data") -> Any:
    """Returns a connection pool that all threads share.

    A pool that is opened before its replica set is initiated assumes that there are no sessions,
    so admin commands have their own.
    """
    with servers_lock:
        if (address, purpose) not in servers:
            servers[address, purpose] = pymongo.MongoClient(
                address,
                directConnection=True,
                retryWrites=False,
                retryReads=False,
                # With one server, monitoring is only noise. The driver still checks after an error.
                serverMonitoringMode="poll",
                heartbeatFrequencyMS=3_600_000,
            )
        return servers[address, purpose]


def admin(*command: object, **options: object) -> Any:
    return server(NODE, "admin").admin.command(*command, **options)


class Database(Client):
    """The operations of the workloads, which go to `address` until one fails."""

    def use(self, address: str) -> None:
        self.address, self.server = address, server(address)
        self.objects = self.server.ordeal.get_collection(
            "objects", write_concern=WRITES, read_concern=READS
        )
        self.server.admin.command("ping")

    def is_definite(self, error: Exception) -> bool:
        return isinstance(error, errors.DuplicateKeyError) or (
            isinstance(error, errors.OperationFailure)
            and error.has_error_label("TransientTransactionError")
        )

    @contextmanager
    def operation(self, request: Request) -> Iterator[None]:
        request.node = self.address
        try:
            with pymongo.timeout(request.remaining()):
                yield
        except Exception as error:
            # A connection that was opened during a rollback rejects sessions, and stays pooled.
            if isinstance(error.__cause__ or error, errors.ConfigurationError):
                with servers_lock:
                    if servers.get((self.address, "data")) is self.server:
                        del servers[self.address, "data"]
            raise

    @contextmanager
    def transaction(self, request: Request, is_current: bool = False) -> Iterator[Any]:
        with self.operation(request), self.server.start_session() as session:
            with request.no_effect():
                if is_current:
                    # A snapshot may be stale, but it includes all that precedes the session's last
                    # write. This one reaches every shard, and changes no balance.
                    accounts = {"_id": {"$in": ACCOUNTS}}
                    self.objects.update_many(accounts, {"$inc": {"version": 1}}, session=session)
                session.start_transaction(TRANSACTIONS, WRITES)
                yield session
            session.commit_transaction()
            if session._transaction.attempt > 1:
                raise Indeterminate("the driver repeated the commit")

    def get(self, key: object, session: Any = None) -> Any:
        # In a transaction, the transaction's read concern applies.
        return (self.objects.find_one({"_id": key}, session=session) or {}).get("value")

    def update(self, query: dict[str, Any], operator: str, value: object, **options: Any) -> bool:
        """Applies `operator` to the matching document's value. Returns true if there was one."""
        # A write that changes nothing is not replicated, so a deposed primary could acknowledge it.
        change: dict[str, dict[str, object]] = {"$inc": {"version": 1}}
        change.setdefault(operator, {})["value"] = value
        return bool(self.objects.update_one(query, change, **options).matched_count)

    def erase(self, key: object) -> None:
        # A delete that finds nothing is not replicated, so a linearizable read must confirm it.
        query = {"_id": key}
        confirmed = self.objects.with_options(read_concern=ReadConcern("linearizable"))
        if not self.objects.delete_one(query).deleted_count and confirmed.find_one(query):
            raise Failed("the document was not found, but exists now")

    def create_accounts(self) -> None:
        for account in ACCOUNTS:
            self.update({"_id": account}, "$set", 100, upsert=True)

    def read(self, request: Request) -> Any:
        with request.no_effect(), self.operation(request):
            if request.key is not None:
                return self.get(request.key)
            with self.transaction(request) as session:
                found = self.objects.find({"_id": {"$in": ACCOUNTS}}, session=session)
                return {ACCOUNTS.index(account["_id"]): account["value"] for account in found}

    def write(self, request: Request) -> None:
        with self.operation(request):
            self.update({"_id": request.key}, "$set", request.value, upsert=True)

    def cas(self, request: Request) -> bool:
        old, new = request.value
        with self.operation(request):
            if old is None:
                self.objects.insert_one({"_id": request.key, "value": new})
            elif not self.update({"_id": request.key, "value": old}, "$set", new):
                raise Failed("no match")  # Not `False`: the comparison is not a linearizable read.
        return True

    def delete(self, request: Request) -> None:
        with self.operation(request):
            self.erase(request.key)

    def remove(self, request: Request) -> None:
        with self.operation(request):
            self.erase(f"element-{request.value}")

    def add(self, request: Request) -> None:
        with self.operation(request):
            if request.key is None:
                element = request.value
                self.objects.insert_one({"_id": f"element-{element}", "element": element})
            else:
                self.update({"_id": request.key}, "$inc", request.value, upsert=True)

    def read_set(self, request: Request) -> list[int]:
        # A read is linearizable only if its filter identifies one document.
        with request.no_effect(), self.transaction(request, is_current=True) as session:
            query = {"element": {"$exists": True}}
            found = self.objects.find(query, batch_size=1_000_000, session=session)
            return [document["element"] for document in found]

    def txn(self, request: Request) -> Any:
        with self.transaction(request) as session:
            for step in request.value:
                f, key, value = step
                if f == "r":
                    step[2] = self.get(key, session)
                else:
                    operator = "$set" if f == "w" else "$push"
                    self.update({"_id": key}, operator, value, upsert=True, session=session)
        return request.value

    def transfer(self, request: Request) -> None:
        source, target = (ACCOUNTS[request.value[name]] for name in ("from", "to"))
        amount = request.value["amount"]
        with self.transaction(request) as session:
            funded = {"_id": source, "value": {"$gte": amount}}
            if not self.update(funded, "$inc", -amount, session=session):
                raise Declined("insufficient funds")
            self.update({"_id": target}, "$inc", amount, session=session)


class Router(Database):
    def connect(self, request: Request) -> None:
        with pymongo.timeout(request.remaining()):
            self.use(NODE)

    def status(self, request: Request) -> dict[str, Any]:
        self.connect(request)
        return {}

    def inject(self, request: Request) -> None:
        """Injects the fault `move-chunk`, which migrates `CHUNK` to the other shard."""
        with self.operation(request):
            owner = self.server.config.chunks.find_one({"min": CHUNK[0], "max": CHUNK[1]})["shard"]
            other = "shard2" if owner == "shard1" else "shard1"
            admin("moveChunk", NAMESPACE, bounds=CHUNK, to=other)

    def create_collection(self, shards: list[str]) -> None:
        self.use(NODE)
        for shard in shards:
            admin("addShard", shard)
        admin("balancerStop")
        # An empty collection with a hashed key starts with chunks on every shard.
        admin("shardCollection", NAMESPACE, key={"_id": "hashed"})
        if not self.server.config.chunks.find_one({"min": CHUNK[1]}):
            admin("split", NAMESPACE, middle=CHUNK[1])
        self.create_accounts()


class Replica(Database):
    """Uses the primary that its own node knows of, so that a deposed primary keeps its clients."""

    def connect(self, request: Request) -> None:
        # Status and admin requests have no process, and need no primary.
        if request.process is not None or request.f == "setup":
            with pymongo.timeout(request.remaining()):
                primary = admin("isMaster").get("primary")
                if primary is None:
                    raise Failed("the node knows of no primary")
                self.use(primary)

    def setup(self, request: Request) -> None:
        with self.operation(request):
            self.create_accounts()

    def status(self, request: Request) -> dict[str, Any]:
        with pymongo.timeout(request.remaining()):
            hello = admin("isMaster")  # `hello` needs 4.2.10.
        if "setName" not in hello:  # The node is not a member, or the set is not initiated yet.
            return {"is_leader": False}
        if not (hello["ismaster"] or hello["secondary"]):
            raise Failed("neither primary nor secondary")
        last = hello["lastWrite"]["opTime"]
        return {
            "is_leader": hello["ismaster"],
            "term": max(last["t"], 0),
            "applied": last["ts"].time << 32 | last["ts"].inc,
            "members": hello["hosts"],
        }

    def order(self, request: Request, *command: object, **options: object) -> Any:
        try:
            with pymongo.timeout(request.remaining()):
                return admin(*command, **options)
        except errors.OperationFailure as error:
            raise (Indeterminate if error.timeout else Failed)(str(error)) from error

    def step_down(self, request: Request) -> None:
        self.order(request, "replSetStepDown", 3, secondaryCatchUpPeriodSecs=2)

    def campaign(self, request: Request) -> None:
        self.order(request, "replSetStepUp")

    def snapshot(self, request: Request) -> None:
        self.order(request, "fsync")  # This takes a checkpoint.

    def change_member(self, request: Request, is_member: bool) -> None:
        config = self.order(request, "replSetGetConfig")["config"]
        host = f"{request.value['ip']}:{NODE.split(':')[1]}"
        members = {member["host"]: member for member in config["members"]}
        if (host in members) != is_member:
            others = [member for member in config["members"] if member["host"] != host]
            added = [{"_id": request.value["id"], "host": host}] if is_member else []
            config.update(members=others + added, version=config["version"] + 1)
            self.order(request, "replSetReconfig", config)

    def add_member(self, request: Request) -> None:
        self.change_member(request, is_member=True)

    def remove_member(self, request: Request) -> None:
        self.change_member(request, is_member=False)


def initiate(hosts: list[str]) -> None:
    if "setName" not in admin("isMaster"):
        members = [{"_id": number, "host": host} for number, host in enumerate(hosts, 1)]
        settings = {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}
        admin("replSetInitiate", {"_id": ROLE, "members": members, "settings": settings})


if not ARGUMENTS:
    serve(Router if ROLE == "router" else Replica)
elif ROLE == "router":
    Router().create_collection(ARGUMENTS)
else:
    initiate(ARGUMENTS[0].split(","))
