"""A client of one node of a MariaDB Galera cluster: client.py IP PORT.

Each operation is one transaction at REPEATABLE READ. Nothing takes effect before COMMIT. An error
of COMMIT is definite only if it is a deadlock, which is how Galera reports a failed certification.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pymysql
from pymysql.constants import CLIENT, ER

from ordeal_client import Client, Declined, Failed, Request, serve

IP, PORT = sys.argv[1:3]


def decode(stored: bytes) -> Any:
    """Returns the JSON value in `stored`, or the text itself if it is corrupted."""
    try:
        return json.loads(stored)
    except ValueError:
        return stored.decode(errors="replace")


class Galera(Client):
    def connect(self, request: Request) -> None:
        self.connection: Any = pymysql.connect(
            host=IP,
            port=int(PORT),
            user="ordeal",
            database=None if request.f == "status" else "ordeal",
            autocommit=True,
            client_flag=CLIENT.FOUND_ROWS,
            connect_timeout=request.remaining(),
            read_timeout=request.remaining(),
        )

    def close(self) -> None:
        self.connection.close()

    def is_definite(self, error: Exception) -> bool:
        return isinstance(error, pymysql.MySQLError) and error.args[:1] == (ER.LOCK_DEADLOCK,)

    def execute(self, statement: str, *values: object) -> Any:
        """Returns the rows of a query, or the number of rows that another statement matched."""
        # PyMySQL has no public way to change the timeouts of an open connection.
        self.connection._read_timeout = self.connection._write_timeout = self.request.remaining()
        with self.connection.cursor() as cursor:
            count = cursor.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else count

    @contextmanager
    def transaction(self, request: Request) -> Iterator[None]:
        self.request, request.node = request, IP
        with request.no_effect():
            self.execute("BEGIN")
            yield
        self.execute("COMMIT")

    def get(self, key: int) -> Any:
        rows = self.execute("SELECT value FROM objects WHERE id = %s", key)
        return decode(rows[0][0]) if rows else None

    def put(self, key: int, value: object, update: str = "VALUES(value)") -> None:
        conflict = f"ON DUPLICATE KEY UPDATE value = {update}"
        self.execute(f"INSERT INTO objects VALUES (%s, %s) {conflict}", key, json.dumps(value))

    def read(self, request: Request) -> Any:
        with request.no_effect(), self.transaction(request):
            if request.key is None:
                return dict(self.execute("SELECT id, balance FROM accounts"))
            return self.get(request.key)

    def write(self, request: Request) -> None:
        with self.transaction(request):
            self.put(request.key, request.value)

    def cas(self, request: Request) -> bool:
        old, new = map(json.dumps, request.value)
        with self.transaction(request):
            if request.value[0] is None:
                insert = "INSERT IGNORE INTO objects VALUES (%s, %s)"
                return bool(self.execute(insert, request.key, new))
            update = "UPDATE objects SET value = %s WHERE id = %s AND value = %s"
            return bool(self.execute(update, new, request.key, old))

    def add(self, request: Request) -> None:
        with self.transaction(request):
            if request.key is None:
                self.execute("INSERT INTO elements VALUES (%s)", request.value)
            else:
                self.put(request.key, request.value, "CAST(value + VALUES(value) AS SIGNED)")

    def read_set(self, request: Request) -> list[int]:
        with request.no_effect(), self.transaction(request):
            return [element for (element,) in self.execute("SELECT element FROM elements")]

    def txn(self, request: Request) -> Any:
        with self.transaction(request):
            for step in request.value:
                f, key, value = step
                if f == "r":
                    step[2] = self.get(key)
                elif f == "w":
                    self.put(key, value)
                else:
                    self.put(key, [value], "JSON_MERGE_PRESERVE(value, VALUES(value))")
        return request.value

    def transfer(self, request: Request) -> None:
        source, target, amount = (request.value[name] for name in ("from", "to", "amount"))
        update = "UPDATE accounts SET balance = balance + %s WHERE id = %s AND balance + %s >= 0"
        with self.transaction(request):
            for account, change in sorted([(source, -amount), (target, amount)]):
                if not self.execute(update, change, account, change):
                    raise Declined("insufficient funds")

    def status(self, request: Request) -> dict[str, int]:
        self.request = request
        names = ("wsrep_ready", "wsrep_last_committed")
        status = dict(self.execute("SHOW GLOBAL STATUS WHERE variable_name IN %s", names))
        if status.get("wsrep_ready") != "ON":
            raise Failed("not synchronized with the primary component")
        return {"applied": int(status["wsrep_last_committed"])}


serve(Galera)
