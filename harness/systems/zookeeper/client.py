"""A client of ZooKeeper: one JSON object a line in, one a line out.

    client.py IP:PORT [--reads=quorum|sync|local]

ok    it happened, and this is the answer. What is gone is null or an empty set, and no failure.
fail  it surely did not happen and never will: no session came about, so nothing was sent; or
      ZooKeeper said one of the errors in REFUSED, each of which it says in place of a change.
info  nobody knows: the request went out, and no such answer came back in time.

Every request is sent once; another one follows only where ZooKeeper has said that the first one
changed nothing, and why. After an error the session is given up, and the next request has a new
one. There are no pings: a session that ends while nothing is asked is replaced as well.
"""
import argparse
import json
import re
import select
import socket
import struct
import sys
import time

# ZooDefs.OpCode
CREATE, DELETE, GET_DATA, SET_DATA, GET_CHILDREN, SYNC, CHECK, MULTI = 1, 2, 4, 5, 8, 9, 13, 14
NO_STEP = -1  # the type of an error among the results of several steps, and of their end
STAT_SIZE = 68
SEQUENTIAL = 2  # CreateMode: the server appends a number to the name
ANY_VERSION = -1
# The version of a node restarts when it is deleted and created again, so it does not prove that a
# register is unchanged. Each delete of a register therefore also raises the version of this node.
DELETES = "/deletes"


class Refused(Exception):
    """The request changed nothing, and never will."""


class NoNode(Refused):
    pass


class BadVersion(Refused):
    pass


class NodeExists(Refused):
    pass


class Declined(Exception):
    """What is there does not allow what was asked, and nothing has changed."""


# KeeperException.Code; PrepRequestProcessor finds them before it proposes a change.
REFUSED = {-101: NoNode, -103: BadVersion, -110: NodeExists}


def refusal(what, code):
    return REFUSED.get(code, ValueError)(f"{what}: ZooKeeper error {code}")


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


def packed(data):
    """A text, or bytes, with the length before it."""
    data = data.encode() if isinstance(data, str) else data
    return struct.pack("!i", len(data)) + data


def unpacked(data, at=0):
    """What `packed` made, and where it ends."""
    [size] = struct.unpack_from("!i", data, at)
    end = at + 4 + max(size, 0)
    return data[at + 4 : end], end


class Session(Connection):
    """Just enough of the protocol: a new session, and one request at a time."""

    def __init__(self, address, deadline):
        super().__init__(address, deadline)
        self.count = 0
        # It says that it has seen nothing yet: a server that has lost everything shall tell.
        version, seen, timeout_ms, session, password = 0, 0, 20000, 0, packed(bytes(16))
        hello = struct.pack("!iqiq", version, seen, timeout_ms, session) + password
        self.exchange(hello + b"\0")  # and no read-only server will do

    def exchange(self, data):
        self.send(packed(data))
        return self.read(*struct.unpack("!i", self.read(4)))

    def ask(self, kind, path, rest=b""):
        """Sends a request about a node, once, and gives what its answer holds."""
        return self.request(kind, packed(path) + rest, path)

    def request(self, kind, body, what):
        self.count += 1
        answer = self.exchange(struct.pack("!ii", self.count, kind) + body)
        number, _, code = struct.unpack_from("!iqi", answer)
        if number != self.count:
            raise ValueError(f"expected the response to request {self.count}, got {number}")
        if code:
            raise refusal(what, code)
        return answer[16:]

    def multi(self, steps):
        """Does several steps at once or none of them: each a kind and what it needs."""

        def head(kind, is_end):
            return struct.pack("!i?i", kind, is_end, -1)

        body = b"".join(head(kind, False) + rest for kind, rest in steps) + head(NO_STEP, True)
        answer, at, errors = self.request(MULTI, body, "several steps"), 0, []
        while not struct.unpack_from("!i?", answer, at)[1]:
            [kind], at = struct.unpack_from("!i", answer, at), at + 9
            if kind == NO_STEP:
                errors += struct.unpack_from("!i", answer, at)
            at += {NO_STEP: 4, SET_DATA: STAT_SIZE}.get(kind, 0)
        if errors:
            # The others say 0, or that another one is to blame.
            raise refusal("several steps", min(errors))

    def create(self, path, data="", flags=0):
        """The name that the node got."""
        everybody = struct.pack("!ii", 1, 31) + packed("world") + packed("anyone")
        answer = self.ask(CREATE, path, packed(data) + everybody + struct.pack("!i", flags))
        return unpacked(answer)[0].decode()

    def set(self, path, data, version=ANY_VERSION):
        self.ask(SET_DATA, path, packed(data) + struct.pack("!i", version))

    def get(self, path):
        """The data of a node, and its version."""
        data, _, version = self.look(path)
        return data, version

    def look(self, path):
        """The data of a node, the transaction that made it, and its version."""
        answer = self.ask(GET_DATA, path, b"\0")
        data, end = unpacked(answer)
        made_by, _, _, _, version = struct.unpack_from("!qqqqi", answer, end)
        return data, made_by, version

    def children(self, path):
        answer, at, names = self.ask(GET_CHILDREN, path, b"\0"), 4, []
        while at < len(answer):
            name, at = unpacked(answer, at)
            names.append(name)
        return names


def number(data):
    """The number that was written. Whatever else it is, is handed on: others judge it."""
    text = data.decode(errors="backslashreplace")
    return int(text) if re.fullmatch("0|-?[1-9][0-9]{0,17}", text) else text


def held(data):
    """What a node holds. Whatever was never written there is handed on: others judge it."""
    text = data.decode(errors="backslashreplace")
    try:
        return json.loads(text)
    except ValueError:
        return text


class ZooKeeper:
    def __init__(self, address, reads):
        self.address, self.reads = address.rsplit(":", 1), reads
        self.session = None

    def catch_up(self, session):
        """Brings the node up to date before a read. A deposed leader can answer `sync`, but only
        a quorum can commit a write (ZooKeeper Internals, "Consistency Guarantees")."""
        if self.reads == "quorum":
            session.set("/", "")
        else:
            session.ask(SYNC, "/")

    def do(self, asked):
        request = getattr(self, "do_" + asked["f"].replace("-", "_"), None)
        if request is None:
            return {"fail": f"unsupported operation: {asked['f']}"}
        # A bit earlier than asked: on a busy machine, an answer takes its time to get out.
        deadline = time.monotonic() + 0.9 * asked["timeout_ms"] / 1000 - 0.05
        sent, self.taken = False, None
        try:
            if asked["f"] == "status":
                return {"ok": request(deadline)}
            if not self.session or self.session.ended():
                self.session = Session(self.address, deadline)
            self.session.deadline, sent = deadline, True
            result = request(self.session, asked.get("key"), asked.get("value"))
            return {"ok": result, "node": self.address[0]}
        except Declined as error:
            return {"fail": str(error), "declined": True, "node": self.address[0]}
        except Refused as error:
            answer = {"fail": f"{type(error).__name__}: {error}"}
        except (OSError, ValueError, LookupError, TypeError, struct.error) as error:
            if asked["f"] in ("dequeue", "drain"):
                sent = self.taken is not None  # before that it only looked
            answer = {"info" if sent else "fail": f"{type(error).__name__}: {error}"}
            if self.taken is not None:
                answer["taken"] = self.taken
        self.session = None
        return answer

    def do_read(self, session, key, _):
        if key is None:
            return self.balances(session)
        try:
            if self.reads != "local":
                self.catch_up(session)
            data, _ = session.get(f"/r{key}")
            return number(data) if data else None
        except NoNode:
            return None

    def do_write(self, session, key, value):
        while True:
            try:
                return session.set(f"/r{key}", str(value))
            except NoNode:
                pass
            try:
                return session.create(f"/r{key}", str(value))
            except NodeExists:
                pass

    def do_cas(self, session, key, value):
        path, (old, new) = f"/r{key}", value
        try:
            if old is None:
                session.create(path, str(new))
                return True
            while True:
                self.catch_up(session)
                _, deletes = session.get(DELETES)
                held, version = session.get(path)
                if held != str(old).encode():
                    return False
                try:
                    unchanged = (CHECK, packed(DELETES) + struct.pack("!i", deletes))
                    data = packed(str(new)) + struct.pack("!i", version)
                    session.multi([unchanged, (SET_DATA, packed(path) + data)])
                    return True
                except BadVersion:
                    pass  # somebody wrote in between, and perhaps the same value
        except (NoNode, NodeExists):
            return False

    def do_delete(self, session, key, _):
        any_version = struct.pack("!i", ANY_VERSION)
        count = (SET_DATA, packed(DELETES) + packed("") + any_version)
        try:
            session.multi([(DELETE, packed(f"/r{key}") + any_version), count])
        except NoNode:
            pass

    def do_remove(self, session, _, value):
        try:
            session.ask(DELETE, f"/s/{value}", struct.pack("!i", ANY_VERSION))
        except NoNode:
            pass

    def do_add(self, session, key, value):
        if key is None:
            self.make(session, f"/s/{value}")
        else:
            self.revise(session, [f"/r{key}"], lambda seen: [(seen[0] or 0) + value])

    def seen(self, session, path):
        """What a node holds, and its version; it is made where it is not there."""
        while True:
            try:
                data, version = session.get(path)
                return held(data) if data else None, version
            except NoNode:
                self.make(session, path)
                session.ask(SYNC, "/")

    def revise(self, session, paths, change):
        """Writes what follows from what the nodes hold, unless one was changed meanwhile. Then
        nothing has changed, and it is tried again."""
        while True:
            seen = [self.seen(session, path) for path in paths]
            new = change([value for value, _ in seen])
            steps = []
            for path, (old, version), value in zip(paths, seen, new):
                if value == old:
                    steps.append((CHECK, packed(path) + struct.pack("!i", version)))
                else:
                    data = packed(json.dumps(value)) + struct.pack("!i", version)
                    steps.append((SET_DATA, packed(path) + data))
            try:
                session.multi(steps)
                return new
            except BadVersion:
                session.ask(SYNC, "/")

    def do_txn(self, session, _, steps):
        keys, done = list(dict.fromkeys(f"/t{key}" for _, key, _ in steps)), []

        def follow(values):
            done.clear()
            there_now = dict(zip(keys, values))
            for step, key, value in steps:
                there = there_now[f"/t{key}"]
                done.append([step, key, there if step == "r" else value])
                if step == "append":
                    there = [] if there is None else there
                    there = there if isinstance(there, list) else [there]
                    there_now[f"/t{key}"] = [*there, value]
                elif step == "w":
                    there_now[f"/t{key}"] = value
            return [there_now[key] for key in keys]

        self.revise(session, keys, follow)
        return done

    def do_transfer(self, session, _, asked):
        def moved(balances):
            balances = [100 if balance is None else balance for balance in balances]
            if balances[0] < asked["amount"]:
                raise Declined("insufficient funds")
            return [balances[0] - asked["amount"], balances[1] + asked["amount"]]

        self.revise(session, [f"/a{asked['from']}", f"/a{asked['to']}"], moved)

    def balances(self, session):
        all_of_them = [f"/a{account}" for account in range(8)]
        balances = self.revise(session, all_of_them, lambda seen: seen)
        return {str(n): 100 if balance is None else balance for n, balance in enumerate(balances)}

    def do_enqueue(self, session, _, value):
        session.create("/q/", str(value), SEQUENTIAL)

    def waiting(self, session):
        self.catch_up(session)
        return [f"/q/{name.decode()}" for name in sorted(session.children("/q"))]

    def do_dequeue(self, session, _, __):
        """Who looks first knows what it takes, if it ever does."""
        while paths := self.waiting(session):
            try:
                element = number(session.get(paths[0])[0])
                self.taken = element
                session.ask(DELETE, paths[0], struct.pack("!i", ANY_VERSION))
                return element
            except NoNode:
                self.taken = None  # somebody was faster
        return None

    def do_drain(self, session, _, __):
        while paths := self.waiting(session):
            try:
                elements = [number(session.get(path)[0]) for path in paths]
                self.taken = elements
                any_version = struct.pack("!i", ANY_VERSION)
                session.multi([(DELETE, packed(path) + any_version) for path in paths])
                return elements
            except NoNode:
                self.taken = None
        return []

    def do_acquire(self, session, key, holder):
        """The transaction that makes the lock's node is its token: their numbers only grow."""
        try:
            session.create(f"/l{key}", str(holder))
        except NodeExists:
            raise Declined("the lock is already held") from None
        return session.look(f"/l{key}")[1]

    def do_release(self, session, key, holder):
        try:
            self.catch_up(session)
            held, version = session.get(f"/l{key}")
            if held != str(holder).encode():
                return False
            session.ask(DELETE, f"/l{key}", struct.pack("!i", version))
        except (NoNode, BadVersion):
            return False

    def do_generate(self, session, _, __):
        return int(session.create("/i/", "", SEQUENTIAL).rsplit("/", 1)[1])

    def do_read_set(self, session, _, __):
        try:
            if self.reads != "local":
                self.catch_up(session)
            return [number(name) for name in session.children("/s")]
        except NoNode:
            return []

    def do_setup(self, session, _, __):
        for path in ("/s", "/q", "/i", DELETES):
            self.make(session, path)

    def make(self, session, path):
        try:
            session.create(path)
        except NodeExists:
            pass

    def do_status(self, deadline):
        """What this node says of itself. The upper half of a transaction's number is its epoch."""
        connection = Connection(self.address, deadline)
        connection.send(b"srvr")
        text = connection.socket.makefile().read()
        told = dict(line.split(": ", 1) for line in text.splitlines() if ": " in line)
        if "Mode" not in told:
            raise ValueError(text.strip())
        leads = told["Mode"] in ("leader", "standalone")
        return {"is_leader": leads, "term": int(told["Zxid"], 16) >> 32}


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("node")
    parser.add_argument("--reads", choices=["quorum", "sync", "local"], default="quorum")
    args = parser.parse_args()
    zookeeper = ZooKeeper(args.node, args.reads)
    print("ready", flush=True)
    for line in sys.stdin:
        asked = json.loads(line)
        print(json.dumps({"id": asked["id"], **zookeeper.do(asked)}), flush=True)


main()
