"""A client of one node of a MariaDB Galera cluster: client.py IP PORT.

Each operation is one transaction at REPEATABLE READ. Nothing takes effect before COMMIT. An error
of COMMIT is definite only if it is a deadlock, which is how Galera reports a failed certification,
and if the cluster's membership has not changed. A node that loses its connection also reports a
deadlock for an aborted transaction that it has already sent, and that the others may commit.

The statements vary with the request: a write is an upsert, or an update and then an insert if there
is no row; a row is found by its primary or by a secondary key; some transactions pause.
"""

from __future__ import annotations

import json
import random
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pymysql
from pymysql.constants import CLIENT, ER

from ordeal_client import Client, Declined, Failed, Indeterminate, Request, serve

IP, PORT = sys.argv[1:3]
# The longest time, in seconds, that a transaction pauses between its statements in total.
PAUSE = 0.04


def table(key: int) -> str:
    """Returns the table of `key`. Its column `alias` equals the key, and has a secondary index."""
    return f"objects{key % 3}"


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
        self.request = request
        self.view = self.current_view()

    def close(self) -> None:
        self.connection.close()

    def current_view(self) -> Any:
        """Returns the number of the membership that the node has last applied."""
        return self.execute("SHOW GLOBAL STATUS LIKE 'wsrep_cluster_conf_id'")

    def commit(self) -> None:
        try:
            self.execute("COMMIT")
        except pymysql.MySQLError as error:
            if error.args[:1] != (ER.LOCK_DEADLOCK,):
                raise
            # This makes SHOW wait for all that the cluster has sent, or fail in a minority. The
            # connection is not used again after a failure.
            self.execute("SET SESSION wsrep_sync_wait = 15")
            if self.current_view() != self.view:
                raise Indeterminate(f"{error}, and the membership has changed") from error
            raise Failed(str(error)) from error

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
        self.random = random.Random(repr((request.process, request.key, request.value)))
        with request.no_effect():
            self.execute("BEGIN")
            yield
        self.commit()

    def row(self, key: int) -> str:
        """Returns a condition that finds the row of `key`, by either of its indexes."""
        return f"{self.random.choice(['id', 'alias'])} = {key:d}"

    def get(self, key: int) -> Any:
        rows = self.execute(f"SELECT value FROM {table(key)} WHERE {self.row(key)}")
        return decode(rows[0][0]) if rows else None

    def put(self, key: int, value: object, change: str = "%s") -> None:
        """Stores `value` if `key` has no row, and otherwise `change` of the row and `value`."""
        text, update = json.dumps(value), f"UPDATE {table(key)} SET value = {change}"
        insert = f"INSERT INTO {table(key)} VALUES ({key:d}, {key:d}, %s)"
        if self.random.random() < 0.5:
            self.execute(f"{insert} ON DUPLICATE KEY UPDATE value = {change}", text, text)
        elif not self.execute(f"{update} WHERE {self.row(key)}", text):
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
                insert = f"INSERT IGNORE INTO {table(key)} VALUES (%s, %s, %s)"
                return bool(self.execute(insert, key, key, new))
            update = f"UPDATE {table(key)} SET value = %s WHERE {self.row(key)} AND value = %s"
            return bool(self.execute(update, new, old))

    def add(self, request: Request) -> None:
        with self.transaction(request):
            if request.key is None:
                self.execute("INSERT INTO elements VALUES (%s)", request.value)
            else:
                self.put(request.key, request.value, "CAST(value + %s AS SIGNED)")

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
        with self.transaction(request):
            pause = self.random.choice([0, PAUSE / len(request.value)])
            for step in request.value:
                f, key, value = step
                if f == "r":
                    step[2] = self.get(key)
                elif f == "w":
                    self.put(key, value)
                else:
                    self.put(key, [value], "JSON_MERGE_PRESERVE(value, %s)")
                time.sleep(self.random.uniform(0, pause))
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
