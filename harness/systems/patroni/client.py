"""A client of PostgreSQL under Patroni, and of its etcd.

    client.py ROLE NAME IP PORT API_PORT SYNC DATABASE_IPS

Each operation is one transaction on the primary. Nothing takes effect before COMMIT. An error of
COMMIT is definite only if it is in class 40, "transaction rollback".

The statements vary with the request: a write is an upsert, or an update and then an insert if there
is no row; a row is found by its primary or by a secondary key; some transactions pause.
"""

from __future__ import annotations

import json
import random
import select
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from typing import Any

import psycopg2
from psycopg2 import errors, extensions

from ordeal_client import Client, Declined, Failed, Indeterminate, Request, serve

ROLE, NAME, IP, PORT, API_PORT, SYNC = sys.argv[1:7]
# The node's own server is first, so that a deposed primary keeps its clients.
HOSTS = sorted(sys.argv[7].split(","), key=lambda host: host != IP)
# A read-only commit waits for no standby, so a deposed primary could serve stale reads. This
# statement writes a WAL record, which makes the commit wait like any other.
CONFIRM = "SELECT pg_logical_emit_message(true, 'ordeal', '')"
STATUS = """
SELECT NOT standby,
  CASE WHEN standby THEN (pg_control_checkpoint()).timeline_id
    ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END,
  CASE WHEN standby THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0'
FROM pg_is_in_recovery() standby
"""
# The longest time, in seconds, that a transaction pauses between its statements in total.
PAUSE = 0.04
# The time, in seconds, for which no thread connects to a host that has refused a writer. Each
# attempt makes its server fork, which would slow down the failover.
RETRY_DELAY = 1
retry_at = dict.fromkeys(HOSTS, 0.0)
current = threading.local()


def table(key: int) -> str:
    """Returns the table of `key`. Its column `alias` equals the key, and has a secondary index."""
    return f"objects{key % 3}"


def wait(connection: Any) -> None:
    """Waits for the server until the deadline of this thread's request."""
    while (state := connection.poll()) != extensions.POLL_OK:
        sockets = ([connection], []) if state == extensions.POLL_READ else ([], [connection])
        if not any(select.select(*sockets, [], current.request.remaining())):
            raise TimeoutError("no response")


def http(request: Request, port: str, path: str, body: object = None) -> tuple[int, str]:
    """Sends a POST to this node, or a GET if there is no `body`. Returns the code and the text."""
    with closing(HTTPConnection(IP, int(port), request.remaining())) as connection:
        with request.no_effect():
            connection.connect()
        if body is None:
            connection.request("GET", path)
        else:
            connection.request("POST", path, json.dumps(body))
        response = connection.getresponse()
        return response.status, response.read().decode()


def can_fail_over(request: Request) -> bool:
    """Returns true if Patroni has registered the standbys that it may promote."""
    members = json.loads(http(request, API_PORT, "/cluster")[1])["members"]
    role = "sync_standby" if SYNC == "true" else "replica"
    return sum(member["role"] == role for member in members) >= min(2, len(HOSTS) - 1)


class Etcd(Client):
    def status(self, request: Request) -> dict[str, Any]:
        code, text = http(request, PORT, "/v3/maintenance/status", {})
        if code != 200:
            raise Failed(text)
        status = json.loads(text)
        is_leader = status.get("leader") == status["header"]["member_id"]
        return {"is_leader": is_leader, "term": int(status.get("raftTerm", 0))}


class Postgres(Client):
    def connect(self, request: Request) -> None:
        current.request = request
        if request.f in ("status", "transfer-leader", "inject"):
            self.open(IP, user="postgres")
            return
        for host in list(HOSTS):
            if time.monotonic() < retry_at[host]:
                continue
            try:
                self.open(host, user="workload", target_session_attrs="read-write")
                return
            except (psycopg2.OperationalError, TimeoutError) as error:
                if not isinstance(error, TimeoutError):
                    retry_at[host] = time.monotonic() + RETRY_DELAY
                # Try this host last next time. It may have used up the whole timeout.
                HOSTS[:] = sorted(HOSTS, key=host.__eq__)
                if request.remaining() < 0.01:
                    break
        # The next request would only fail too.
        time.sleep(min(0.2, request.remaining()))
        raise Failed("no primary is reachable")

    def open(self, host: str, **settings: str) -> None:
        self.connection = psycopg2.connect(
            host=host, port=PORT, dbname="postgres", sslmode="disable", gssencmode="disable",
            **settings,
        )  # fmt: skip
        self.connection.autocommit = True
        self.host = host

    def close(self) -> None:
        self.connection.close()

    def is_definite(self, error: Exception) -> bool:
        return isinstance(error, (errors.SerializationFailure, errors.DeadlockDetected))

    def execute(self, statement: str, *values: object) -> list[Any]:
        with self.connection.cursor() as cursor:
            cursor.execute(statement, values or None)
            return list(cursor) if cursor.description else []

    @contextmanager
    def transaction(self, request: Request, isolation: str = "READ COMMITTED") -> Iterator[None]:
        current.request, request.node = request, self.host
        self.random = random.Random(repr((request.process, request.key, request.value)))
        with request.no_effect():
            self.execute(f"BEGIN ISOLATION LEVEL {isolation}")
            yield
        self.execute(f"{CONFIRM}; COMMIT")
        # A commit that stops waiting for the standbys succeeds, with a warning.
        if self.connection.notices:
            raise Indeterminate(self.connection.notices[-1])

    def row(self, key: int) -> str:
        """Returns a condition that finds the row of `key`, by either of its indexes."""
        return f"{self.random.choice(['key', 'alias'])} = {key:d}"

    def get(self, key: int) -> Any:
        return self.execute(f"SELECT (SELECT value FROM {table(key)} WHERE {self.row(key)})")[0][0]

    def put(self, key: int, value: object, change: str = "%s") -> None:
        """Stores `value` if `key` has no row, and otherwise `change` of the row `t` and `value`."""
        text, update = json.dumps(value), f"UPDATE {table(key)} AS t SET value = {change}"
        insert = f"INSERT INTO {table(key)} AS t VALUES ({key:d}, {key:d}, %s)"
        if self.random.random() < 0.5:
            self.execute(f"{insert} ON CONFLICT (key) DO UPDATE SET value = {change}", text, text)
        elif not self.execute(f"{update} WHERE {self.row(key)} RETURNING key", text):
            self.execute(insert, text)

    def read(self, request: Request) -> Any:
        with request.no_effect(), self.transaction(request):
            if request.key is None:
                return dict(self.execute("SELECT id, balance FROM accounts"))
            return self.get(request.key)

    def write(self, request: Request) -> None:
        with self.transaction(request):
            self.put(request.key, request.value)

    def cas(self, request: Request) -> bool:
        key, (old, new) = request.key, map(json.dumps, request.value)
        with self.transaction(request):
            if request.value[0] is None:
                insert = f"INSERT INTO {table(key)} VALUES (%s, %s, %s) ON CONFLICT DO NOTHING"
                return bool(self.execute(f"{insert} RETURNING key", key, key, new))
            update = f"UPDATE {table(key)} SET value = %s WHERE {self.row(key)} AND value = %s"
            return bool(self.execute(f"{update} RETURNING key", new, old))

    def add(self, request: Request) -> None:
        with self.transaction(request):
            if request.key is None:
                self.execute("INSERT INTO elements VALUES (%s)", request.value)
            else:
                total = "to_jsonb(t.value::bigint + %s::bigint)"
                self.put(request.key, request.value, total)

    def delete(self, request: Request) -> None:
        with self.transaction(request):
            self.execute(f"DELETE FROM {table(request.key)} WHERE {self.row(request.key)}")

    def remove(self, request: Request) -> None:
        with self.transaction(request):
            self.execute("DELETE FROM elements WHERE element = %s", request.value)

    def read_set(self, request: Request) -> list[int]:
        with request.no_effect(), self.transaction(request):
            return [element for (element,) in self.execute("SELECT element FROM elements")]

    def txn(self, request: Request) -> Any:
        with self.transaction(request, "SERIALIZABLE"):
            pause = self.random.choice([0, PAUSE / len(request.value)])
            for step in request.value:
                f, key, value = step
                if f == "r":
                    step[2] = self.get(key)
                elif f == "w":
                    self.put(key, value)
                else:
                    self.put(key, [value], "t.value || %s::jsonb")
                time.sleep(self.random.uniform(0, pause))
        return request.value

    def transfer(self, request: Request) -> None:
        source, target, amount = (request.value[name] for name in ("from", "to", "amount"))
        update = "UPDATE accounts SET balance = balance + %s WHERE id = %s"
        with self.transaction(request):
            try:
                for account, change in sorted([(source, -amount), (target, amount)]):
                    self.execute(update, change, account)
            except errors.CheckViolation as error:
                raise Declined("insufficient funds") from error

    def setup(self, request: Request) -> None:
        if not can_fail_over(request):
            raise Failed("the standbys are not registered yet")

    def status(self, request: Request) -> dict[str, Any]:
        current.request = request
        [(is_leader, timeline, position)] = self.execute(STATUS)
        return {"is_leader": is_leader, "term": timeline, "applied": int(position or 0)}

    def transfer_leader(self, request: Request) -> None:
        body = {"leader": NAME, "candidate": request.value["name"]}
        code, text = http(request, API_PORT, "/switchover", body)
        if code != 200:
            raise Failed(text) if code < 500 else Indeterminate(text)
        # The switchover is complete only when another node could take over again.
        deadline = time.monotonic() + request.remaining() / 2
        with suppress(Failed, OSError, ValueError):
            while time.monotonic() < deadline and not can_fail_over(request):
                time.sleep(0.25)

    def inject(self, request: Request) -> None:
        """Injects the fault `vacuum-full`, which rewrites the tables under an exclusive lock."""
        self.execute("VACUUM FULL objects0, objects1, objects2, elements, accounts")


extensions.set_wait_callback(wait)
serve(Etcd if ROLE == "etcd" else Postgres)
