"""A client of PostgreSQL with standbys: one JSON object a line in, one a line out.

    client.py IP:PORT --nodes=IP,IP,IP [--reads=primary|standby] [--commit=on|remote_apply|local]
              [--isolation=serializable|repeatable-read|read-committed]

The first node is the primary. Writes and transactions go there, whichever node is asked, and so do
reads, except with --reads=standby. A `txn` has the isolation that is asked for. Every other
operation takes effect in one statement, which is atomic at the server's default isolation.

The statements vary with the request: a write is an upsert, or an update and then an insert if there
is no row; a row is found by its primary or by a secondary key; some transactions pause.

ok    it happened, and this is the answer.
fail  it surely did not happen and never will: no connection came about, so nothing was sent; or the
      server said ERROR, and is ready for the next statement: this one was rolled back (manual,
      "Message Flow", "Simple Query"). What goes wrong after a commit is a warning, or the end.
      A transaction also fails if its connection ends before COMMIT is sent.
info  nobody knows: the statement went out, and no such answer came back in time; or it came with a
      warning, as that of a commit does which no longer waits for the standbys.

Every statement is sent once. After an error other than those in DECLINED the connection is given
up, and the next request has a new one.
"""
import argparse
import json
import random
import re
import select
import socket
import struct
import sys
import time

TABLES = """
CREATE TABLE IF NOT EXISTS elements (element bigint NOT NULL);
CREATE INDEX IF NOT EXISTS elements_element ON elements (element);
CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance bigint CHECK (balance >= 0));
INSERT INTO accounts SELECT id, 100 FROM generate_series(0, 7) id ON CONFLICT DO NOTHING;
CREATE TABLE IF NOT EXISTS queue (id bigint GENERATED ALWAYS AS IDENTITY, element text NOT NULL);
CREATE TABLE IF NOT EXISTS locks (key bigint PRIMARY KEY, holder bigint, token bigint NOT NULL);
CREATE TABLE IF NOT EXISTS ids (id bigint GENERATED ALWAYS AS IDENTITY);
"""

# Keys are spread over several tables. `alias` equals `key`, and has a secondary index.
SHARDS = 3
TABLES += "".join(
    f"CREATE TABLE IF NOT EXISTS {name}{shard}"
    f" (key bigint PRIMARY KEY, alias bigint NOT NULL, value {kind} NOT NULL);"
    f"CREATE INDEX IF NOT EXISTS {name}{shard}_alias ON {name}{shard} (alias);"
    for name, kind in (("registers", "text"), ("objects", "jsonb"))
    for shard in range(SHARDS)
)

# The longest time, in seconds, that a transaction pauses between its statements in total.
# Transactions that take only microseconds rarely overlap.
PAUSE = 0.04

# The SQLSTATEs of a working server: unique_violation, check_violation, serialization_failure,
# deadlock_detected.
DECLINED = ("23505", "23514", "40001", "40P01")


class Refused(Exception):
    """The statement was rolled back."""

    def __init__(self, text, state):
        super().__init__(text)
        self.state = state


class Declined(Exception):
    """What is there does not allow what was asked, and nothing has changed."""


class Connection:
    """A connection on which all waiting together ends at one deadline."""

    def __init__(self, address, deadline):
        self.deadline, self.rest = deadline, b""
        self.socket = socket.create_connection(address, self.left())
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def left(self):
        left = self.deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError("timed out")
        return left

    def send(self, data):
        self.socket.settimeout(self.left())
        self.socket.sendall(data)

    def hear(self):
        self.socket.settimeout(self.left())
        data = self.socket.recv(16384)
        if not data:
            raise ConnectionError("connection closed before the response")
        self.rest += data

    def read(self, size):
        while len(self.rest) < size:
            self.hear()
        data, self.rest = self.rest[:size], self.rest[size:]
        return data

    def ended(self):
        """Whether the server closed it while nothing was asked: a new one loses nothing."""
        return bool(select.select([self.socket], [], [], 0)[0])

    def start(self, **settings):
        text = "".join(f"{name}\0{value}\0" for name, value in settings.items()).encode() + b"\0"
        self.send(struct.pack("!ii", len(text) + 8, 3 << 16) + text)
        self.answer()

    def ask(self, statement):
        """Sends a statement, once: the rows of its answer, and what it says it did."""
        text = statement.encode() + b"\0"
        self.send(b"Q" + struct.pack("!i", len(text) + 4) + text)
        return self.answer()

    def answer(self):
        """Everything up to "ready for the next statement"."""
        rows, done, error, warning = [], "", None, None
        while True:
            kind, size = struct.unpack("!ci", self.read(5))
            body = self.read(size - 4)
            if kind == b"D":
                rows.append(columns(body))
            elif kind == b"C":
                done = body[:-1].decode()
            elif kind in (b"E", b"N"):
                told = {part[:1]: part[1:].decode(errors="replace") for part in body.split(b"\0")}
                text = f"{told[b'S']} {told[b'C']}: {told[b'M']}"
                if told[b"S"] in ("FATAL", "PANIC"):
                    raise ConnectionError(text)
                error = Refused(text, told[b"C"]) if kind == b"E" else error
                warning = text if told[b"S"] == "WARNING" else warning
            elif kind == b"R" and body != bytes(4):
                raise ConnectionError("the server requires a password")
            elif kind == b"Z":
                if error:
                    raise error
                if warning:
                    raise ValueError(warning)
                return rows, done


def columns(body):
    """The values of a row, as text, or None."""
    values, at = [], 2
    while at < len(body):
        [size] = struct.unpack_from("!i", body, at)
        values.append(None if size < 0 else body[at + 4 : at + 4 + size].decode())
        at += 4 + max(size, 0)
    return values


def number(text):
    """The number that was written. Whatever else it is, is handed on: others judge it."""
    return int(text) if re.fullmatch("0|-?[1-9][0-9]{0,17}", text) else text


class Postgres:
    def __init__(self, node, nodes, reads, commit, isolation):
        host, port = node.rsplit(":", 1)
        self.node, self.primary = (host, port), (nodes[0], port)
        self.readers = self.node if reads == "standby" else self.primary
        self.standbys, self.commit = len(nodes) - 1, commit
        self.isolation = isolation.replace("-", " ")
        self.connections = {}

    def do(self, asked):
        request = getattr(self, "do_" + asked["f"].replace("-", "_"), None)
        if request is None:
            return {"fail": f"unsupported operation: {asked['f']}"}
        # A bit earlier than asked: on a busy machine, an answer takes its time to get out.
        deadline = time.monotonic() + 0.9 * asked["timeout_ms"] / 1000 - 0.05
        whom = {"status": self.node, "read": self.readers, "read-set": self.readers}
        whom, self.sent, self.taken = whom.get(asked["f"], self.primary), False, None
        self.random = random.Random(repr([asked.get(name) for name in ("id", "key", "value")]))
        try:
            if whom not in self.connections or self.connections[whom].ended():
                self.connections[whom] = Connection(whom, deadline)
                self.connections[whom].start(user="postgres", database="postgres")
                self.connections[whom].ask(f"SET synchronous_commit = {self.commit}")
            self.connections[whom].deadline, self.sent = deadline, True
            result = request(self.connections[whom].ask, asked.get("key"), asked.get("value"))
            return {"ok": result, "node": whom[0]}
        except Declined as error:
            return {"fail": str(error), "declined": True, "node": whom[0]}
        except Refused as error:
            answer = {"fail": str(error), "declined": error.state in DECLINED, "node": whom[0]}
            if answer["declined"]:
                return answer
        except (OSError, ValueError, LookupError, TypeError, struct.error) as error:
            if asked["f"] in ("dequeue", "drain"):
                self.sent = self.taken is not None  # before that it only looked
            answer = {"info" if self.sent else "fail": f"{type(error).__name__}: {error}"}
            if self.taken is not None:
                answer["taken"] = self.taken
        self.connections = {}
        return answer

    def row(self, key):
        """Returns a condition that finds the row of `key`, by either of its indexes."""
        return f"{self.random.choice(['key', 'alias'])} = {key:d}"

    def select(self, name, key):
        """Returns an expression for the value of `key`, which is NULL if there is no row."""
        return f"(SELECT value FROM {name}{key % SHARDS} WHERE {self.row(key)})"

    def put(self, ask, name, key, value, change=None):
        """Stores `value` if `key` has no row, and otherwise the expression `change` of the row `t`.
        If another client inserts the row between the update and the insert, the insert fails."""
        table, change = f"{name}{key % SHARDS} AS t", change or f"'{value}'"
        insert = f"INSERT INTO {table} VALUES ({key:d}, {key:d}, '{value}')"
        if self.random.random() < 0.5:
            ask(f"{insert} ON CONFLICT (key) DO UPDATE SET value = {change}")
        elif ask(f"UPDATE {table} SET value = {change} WHERE {self.row(key)}")[1] == "UPDATE 0":
            ask(insert)

    def do_read(self, ask, key, _):
        if key is None:
            rows, _ = ask("SELECT id, balance FROM accounts")
            return {account: int(balance) for account, balance in rows}
        [[value]], _ = ask(f"SELECT {self.select('registers', key)}")
        return None if value is None else number(value)

    def do_write(self, ask, key, value):
        self.put(ask, "registers", key, value)

    def do_cas(self, ask, key, value):
        table, (old, new) = f"registers{key % SHARDS}", value
        if old is None:
            insert = f"INSERT INTO {table} VALUES ({key:d}, {key:d}, '{new}')"
            return ask(f"{insert} ON CONFLICT DO NOTHING")[1] == "INSERT 0 1"
        update = f"UPDATE {table} SET value = '{new}'"
        return ask(f"{update} WHERE {self.row(key)} AND value = '{old}'")[1] == "UPDATE 1"

    def do_delete(self, ask, key, _):
        ask(f"DELETE FROM registers{key % SHARDS} WHERE {self.row(key)}")

    def do_add(self, ask, key, value):
        if key is None:
            ask(f"INSERT INTO elements VALUES ({value:d})")
        else:
            self.put(ask, "registers", key, value, f"t.value::bigint + {value:d}")

    def do_remove(self, ask, _, value):
        ask(f"DELETE FROM elements WHERE element = {value:d}")

    def do_read_set(self, ask, _, __):
        return [int(element) for [element] in ask("SELECT element FROM elements")[0]]

    def do_txn(self, ask, _, steps):
        self.sent = False  # nothing takes effect before COMMIT
        try:
            ask(f"BEGIN ISOLATION LEVEL {self.isolation}")
            seen = self.run_steps(ask, steps)
        except Refused:
            ask("ROLLBACK")
            raise
        self.sent = True
        ask("COMMIT")
        seen = (None if value is None else json.loads(value) for value in seen)
        return [[step, key, next(seen) if step == "r" else value] for step, key, value in steps]

    def run_steps(self, ask, steps):
        """Runs the steps of a transaction, and returns the values that it read."""
        if all(step == "r" for step, _, _ in steps) and self.random.random() < 0.5:
            values = ", ".join(self.select("objects", key) for _, key, _ in steps)
            return ask(f"SELECT {values}")[0][0]
        seen, pause = [], self.random.choice([0, PAUSE / len(steps)])
        for step, key, value in steps:
            if step == "r":
                seen += ask(f"SELECT {self.select('objects', key)}")[0][0]
            elif step == "w":
                self.put(ask, "objects", key, value)
            else:
                self.put(ask, "objects", key, [value], f"t.value || '[{value:d}]'")
            if pause:
                time.sleep(self.random.uniform(0, pause))
        return seen

    def do_transfer(self, ask, _, asked):
        one, other, amount = asked["from"], asked["to"], asked["amount"]
        moved = f"CASE id WHEN {one:d} THEN -{amount:d} ELSE {amount:d} END"
        ask(f"UPDATE accounts SET balance = balance + {moved} WHERE id IN ({one:d}, {other:d})")

    def do_enqueue(self, ask, _, value):
        ask(f"INSERT INTO queue (element) VALUES ('{value}')")

    def do_dequeue(self, ask, _, __):
        """Who looks first knows what it takes, if it ever does."""
        while found := ask("SELECT id, element FROM queue ORDER BY id LIMIT 1")[0]:
            [[place, element]] = found
            self.taken = number(element)
            if ask(f"DELETE FROM queue WHERE id = {place}")[1] == "DELETE 1":
                return self.taken
            self.taken = None  # somebody was faster
        return None

    def do_drain(self, ask, _, __):
        found, _ = ask("SELECT id, element FROM queue")
        if not found:
            return []
        self.taken = [number(element) for _, element in found]
        places = ", ".join(place for place, _ in found)
        rows, _ = ask(f"DELETE FROM queue WHERE id IN ({places}) RETURNING element")
        return [number(element) for [element] in rows]

    def do_acquire(self, ask, key, holder):
        rows, _ = ask(
            f"INSERT INTO locks VALUES ({key:d}, {holder:d}, 1) ON CONFLICT (key) DO UPDATE"
            " SET holder = excluded.holder, token = locks.token + 1 WHERE locks.holder IS NULL"
            " RETURNING token"
        )
        if not rows:
            raise Declined("the lock is already held")
        return int(rows[0][0])

    def do_release(self, ask, key, holder):
        update = "UPDATE locks SET holder = NULL"
        _, done = ask(f"{update} WHERE key = {key:d} AND holder = {holder:d}")
        return None if done == "UPDATE 1" else False

    def do_generate(self, ask, _, __):
        # With a row of its own, since nobody waits for the disk where only a sequence moves on.
        return int(ask("INSERT INTO ids DEFAULT VALUES RETURNING id")[0][0][0])

    def do_status(self, ask, _, __):
        """What this node says of itself."""
        state = "SELECT NOT pg_is_in_recovery(), timeline_id FROM pg_control_checkpoint()"
        [[leads, timeline]], _ = ask(state)
        return {"is_leader": leads == "t", "term": int(timeline)}

    def do_setup(self, ask, _, __):
        streaming = "state = 'streaming' AND sync_state = 'quorum'"
        [[there]], _ = ask(f"SELECT count(*) FROM pg_stat_replication WHERE {streaming}")
        if int(there) < self.standbys:
            raise ValueError(f"only {there} of {self.standbys} standbys are connected")
        ask(TABLES)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("node")
    parser.add_argument("--nodes", type=lambda text: text.split(","), required=True)
    parser.add_argument("--reads", choices=["primary", "standby"], default="primary")
    parser.add_argument("--commit", choices=["on", "remote_apply", "local"], default="on")
    levels = ["serializable", "repeatable-read", "read-committed"]
    parser.add_argument("--isolation", choices=levels, default="serializable")
    args = parser.parse_args()
    postgres = Postgres(args.node, args.nodes, args.reads, args.commit, args.isolation)
    print("ready", flush=True)
    for line in sys.stdin:
        asked = json.loads(line)
        print(json.dumps({"id": asked["id"], **postgres.do(asked)}), flush=True)


main()
