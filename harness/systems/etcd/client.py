"""A client of etcd: one JSON object a line in, one a line out.

    client.py IP:PORT [--reads=linearizable|serializable] [--prefix=TEXT]

ok    it happened, and this is the answer.
fail  it surely did not happen and never will: no connection came about, so nothing was sent; or
      etcd said one of the errors in REFUSED, which it says before it proposes anything.
info  nobody knows: the request went out, and no such answer came back in time.

Every request is sent once. After an error the connection is given up, and the next request has a
new one. Several requests at once have a thread each, and each thread its own connection.
"""
import argparse
import base64
import json
import os
import re
import select
import socket
import sys
import threading
import time
import traceback
from queue import SimpleQueue

# etcd 3.4: processInternalRaftRequestOnce (etcdserver/v3_server.go) says the first two before it
# proposes, the interceptor in front of every request (api/v3rpc/interceptor.go) the third, and Raft
# the last one, in place of taking a proposal (ErrProposalDropped in raft/raft.go).
REFUSED = {
    "etcdserver: too many requests",
    "etcdserver: request is too large",
    "etcdserver: no leader",
    "raft proposal dropped",
    # The same interceptor returns this one, and its spelling differs between versions.
    "etcdserver: rpc not supported for learner",
    "etcdserver: RPC not supported for learner",
    # These reject an admin request and change nothing.
    "etcdserver: Peer URLs already exists",
    "etcdserver: bad leader transferee",
    "etcdserver: can only promote a learner member",
    "etcdserver: can only promote a learner member which is in sync with leader",
    "etcdserver: member ID already exist",
    "etcdserver: member not found",
    "etcdserver: mvcc: required revision has been compacted",
    "etcdserver: not leader",
    "etcdserver: re-configuration failed due to not enough started members",
    "etcdserver: too many learner members in cluster",
    "etcdserver: unhealthy cluster",
}

# As many as `at_once` in target.toml.
AT_ONCE = 8

# etcd never answers a membership change that Raft has discarded, for example because the previous
# one was still pending. ordeal reads the members and asks again, so a longer wait gains nothing.
MEMBER_CHANGES = {"do_add_member", "do_promote_member", "do_remove_member"}
MEMBER_CHANGE_SECONDS = 3

parser = argparse.ArgumentParser()
parser.add_argument("node")
parser.add_argument("--reads", choices=["linearizable", "serializable"], default="linearizable")
parser.add_argument("--prefix", default="", help="the start of every key in an external cluster")
ARGS = parser.parse_args()


class Refused(Exception):
    """etcd refused the request before it did anything."""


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

    def line(self, end=b"\r\n"):
        while end not in self.rest:
            self.hear()
        line, self.rest = self.rest.split(end, 1)
        return line

    def ended(self):
        """Whether the server closed it while nothing was asked: a new one loses nothing."""
        return bool(select.select([self.socket], [], [], 0)[0])

    def ask(self, path, body):
        """Sends one request, once, and gives the status and the size of its answer."""
        body = json.dumps(body)
        self.send(
            f"POST /v3/{path} HTTP/1.1\r\nHost: etcd\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        head = self.line(b"\r\n\r\n").lower()
        _, has_size, rest = head.partition(b"\r\ncontent-length:")
        size = int(rest.partition(b"\r\n")[0]) if has_size else None
        return head.split(maxsplit=2)[1].decode(), size

    def post(self, path, body):
        """Sends one request, once, and gives its answer."""
        status, size = self.ask(path, body)
        answer = json.loads(self.chunks() if size is None else self.read(size))
        if status == "200":
            return answer
        error = str(answer.get("error") or answer.get("message"))  # since 3.6 the latter alone
        raise Refused(error) if error in REFUSED else ValueError(f"HTTP {status}: {error}")

    def stream(self):
        while size := int(self.line(), 16):
            yield self.read(size)
            self.line()
        self.line()

    def chunks(self):
        return b"".join(self.stream())


def encoded(text):
    return base64.b64encode(str(text).encode()).decode()


def named(key):
    """Returns the encoded key, with the run's prefix."""
    return encoded(ARGS.prefix + key)


def held(data):
    """What a key holds. Whatever was never written there is handed on: others judge it."""
    text = data.decode(errors="backslashreplace")
    try:
        return json.loads(text)
    except ValueError:
        return text


def number(data):
    """The number that was written. Whatever else it is, is handed on: others judge it."""
    text = data.decode(errors="backslashreplace")
    return int(text) if re.fullmatch("0|-?[1-9][0-9]{0,17}", text) else text


def elements(found):
    """Those of a set, of which each is a key."""
    return [number(base64.b64decode(one["key"])[len(ARGS.prefix + "s/") :]) for one in found]


def values(found):
    """Those of a queue, of which each is what a key holds: keys are short."""
    return [number(base64.b64decode(one.get("value", ""))) for one in found]


# All of them. "0" is the character after "/".
SET = {"key": named("s/"), "range_end": named("s0")}
QUEUE = {"key": named("q/"), "range_end": named("q0")}
REGISTERS = {"key": named("r/"), "range_end": named("r0")}

# The key that holds the registers' changes up to the last compaction. See `do_compact`.
ARCHIVE = "archive"


def ip_of(member):
    """Returns a member's IP address. A member has no name until it has started."""
    return member["peerURLs"][0].split("//")[1].rsplit(":", 1)[0]


class Etcd:
    def __init__(self, address, reads):
        self.address, self.serializable = address.rsplit(":", 1), reads == "serializable"
        self.connection = None

    def do(self, asked):
        request = getattr(self, "do_" + asked["f"].replace("-", "_"), None)
        if request is None:
            return {"fail": f"unsupported operation: {asked['f']}"}
        # A bit earlier than asked: on a busy machine, an answer takes its time to get out.
        deadline = time.monotonic() + 0.9 * asked["timeout_ms"] / 1000 - 0.05
        if request.__name__ in MEMBER_CHANGES:
            deadline = min(deadline, time.monotonic() + MEMBER_CHANGE_SECONDS)
        sent, self.taken = False, None
        try:
            if not self.connection or self.connection.ended():
                self.connection = Connection(self.address, deadline)
            self.connection.deadline, sent = deadline, True
            return {"ok": request(asked.get("key"), asked.get("value")), "node": self.address[0]}
        except Declined as error:
            return {"fail": str(error), "declined": True, "node": self.address[0]}
        except Refused as error:
            answer = {"fail": str(error)}
        except (OSError, ValueError, LookupError, TypeError) as error:
            if asked["f"] in ("dequeue", "drain"):
                sent = self.taken not in (None, [])  # before that it only looked
            answer = {"info" if sent else "fail": f"{type(error).__name__}: {error}"}
            if self.taken is not None:
                answer["taken"] = self.taken
        self.connection = None
        return answer

    def range(self, **which):
        which.setdefault("serializable", self.serializable)
        return self.connection.post("kv/range", which).get("kvs", [])

    def do_read(self, key, _):
        if key is None:
            return self.balances()
        found = self.range(key=named(f"r/{key}"))
        return number(base64.b64decode(found[0].get("value", ""))) if found else None

    def do_write(self, key, value):
        self.connection.post("kv/put", {"key": named(f"r/{key}"), "value": encoded(value)})

    def do_delete(self, key, _):
        self.connection.post("kv/deleterange", {"key": named(f"r/{key}")})

    def do_watch(self, key, _):
        """All that the key has held, from its first revision on to the one that it has now."""
        key, seen = named(f"r/{key}"), []
        found = self.range(key=key)
        if not found:
            return seen
        first, last = int(found[0]["create_revision"]), int(found[0]["mod_revision"])
        # An archive that is older than the key has none of its changes.
        if stored := self.range(key=named(ARCHIVE), min_mod_revision=first):
            archive = json.loads(base64.b64decode(stored[0]["value"]))
            seen, first = archive["changes"].get(key, []), max(first, archive["revision"] + 1)
        return seen + [value for _, value in self.changes({"key": key}, first, last)]

    def changes(self, keys, first, last):
        """Watches `keys` from revision `first` to `last`, which must be a change of one of them.
        Returns the encoded key and the value of each change."""
        seen, rest = [], b""
        if first > last:
            return seen
        # The stream has no end: what comes after the last change is for nobody.
        watch = Connection(self.address, self.connection.deadline)
        try:
            watch.ask("watch", {"create_request": {**keys, "start_revision": first}})
            for chunk in watch.stream():
                *lines, rest = (rest + chunk).split(b"\n")
                for line in lines:
                    result = json.loads(line)["result"]
                    if result.get("canceled"):
                        raise ValueError(f"the watch was canceled: {result}")
                    for event in result.get("events", []):
                        if event.get("type") == "DELETE":
                            continue  # the keys of the `watch` workload are never deleted
                        value = number(base64.b64decode(event["kv"]["value"]))
                        seen.append((event["kv"]["key"], value))
                        if int(event["kv"]["mod_revision"]) >= last:
                            return seen
        finally:
            watch.socket.close()
        raise ConnectionError("the watch ended before the last change")

    def do_cas(self, key, value):
        key, (old, new) = named(f"r/{key}"), value
        if old is None:
            holds = {"key": key, "target": "CREATE", "create_revision": "0"}
        else:
            holds = {"key": key, "target": "VALUE", "value": encoded(old)}
        put = {"request_put": {"key": key, "value": encoded(new)}}
        answer = self.connection.post("kv/txn", {"compare": [holds], "success": [put]})
        return answer.get("succeeded", False)

    def do_add(self, key, value):
        if key is None:
            self.connection.post("kv/put", {"key": named(f"s/{value}")})
        else:
            self.revise([f"r/{key}"], lambda seen: [(seen[0] or 0) + value])

    def do_remove(self, _, value):
        self.connection.post("kv/deleterange", {"key": named(f"s/{value}")})

    def do_read_set(self, _, __):
        return elements(self.range(**SET, keys_only=True))

    def seen(self, keys):
        """What these keys hold at one moment, each with its last revision."""
        ranges = [{"key": named(key), "serializable": self.serializable} for key in keys]
        asked = {"success": [{"request_range": one} for one in ranges]}
        found = self.connection.post("kv/txn", asked)["responses"]
        found = [one["response_range"].get("kvs", [{}])[0] for one in found]
        return [
            (one.get("mod_revision", "0"), held(base64.b64decode(one["value"])) if one else None)
            for one in found
        ]

    def revise(self, keys, change, all_of_them=False):
        """Writes what follows from what the keys hold, where that is something else. Where somebody
        was faster nothing has changed, and it is tried again."""
        while True:
            revisions, values = zip(*self.seen(keys))
            new = change(list(values))
            same = [
                {"key": named(key), "target": "MOD", "mod_revision": revision}
                for key, revision in zip(keys, revisions)
            ]
            puts = [
                {"request_put": {"key": named(key), "value": encoded(json.dumps(value))}}
                for key, value, old in zip(keys, new, values)
                if all_of_them or value != old
            ]
            if self.connection.post("kv/txn", {"compare": same, "success": puts}).get("succeeded"):
                return new

    def do_txn(self, _, steps):
        keys, done = list(dict.fromkeys(f"t/{key}" for _, key, _ in steps)), []

        def follow(values):
            done.clear()
            there_now = dict(zip(keys, values))
            for step, key, value in steps:
                there = there_now[f"t/{key}"]
                done.append([step, key, there if step == "r" else value])
                if step == "append":
                    there = [] if there is None else there
                    there = there if isinstance(there, list) else [there]
                    there_now[f"t/{key}"] = [*there, value]
                elif step == "w":
                    there_now[f"t/{key}"] = value
            return [there_now[key] for key in keys]

        if all(step == "r" for step, _, _ in steps):
            follow([value for _, value in self.seen(keys)])
        else:
            self.revise(keys, follow)
        return done

    def do_transfer(self, _, asked):
        def moved(balances):
            balances = [100 if balance is None else balance for balance in balances]
            if balances[0] < asked["amount"]:
                raise Declined("insufficient funds")
            return [balances[0] - asked["amount"], balances[1] + asked["amount"]]

        self.revise([f"a/{asked['from']}", f"a/{asked['to']}"], moved, all_of_them=True)

    def balances(self):
        found = self.seen([f"a/{account}" for account in range(8)])
        return {str(n): 100 if value is None else value for n, (_, value) in enumerate(found)}

    def do_generate(self, _, __):
        return self.revise(["ids"], lambda seen: [(seen[0] or 0) + 1])[0]

    def do_enqueue(self, _, value):
        name = str(value).partition(":")[0]  # the number that a long text begins with
        self.connection.post("kv/put", {"key": named(f"q/{name}"), "value": encoded(value)})

    def waiting(self, **which):
        """The elements of the queue, the first that came in first."""
        which |= {"sort_target": "CREATE", "sort_order": "ASCEND"}
        which["serializable"] = False  # who takes something must know what is there
        return self.range(**QUEUE, **which)

    def do_dequeue(self, _, __):
        """Who looks first knows what it takes, if it ever does."""
        while found := self.waiting(limit=1):
            [self.taken] = values(found)
            key = {"key": found[0]["key"]}
            if self.connection.post("kv/deleterange", key).get("deleted") == "1":
                return self.taken
            self.taken = None  # somebody was faster
        return None

    def do_drain(self, _, __):
        self.taken = values(self.waiting())
        if not self.taken:
            return []
        answer = self.connection.post("kv/deleterange", {**QUEUE, "prev_kv": True})
        return values(answer.get("prev_kvs", []))

    def do_acquire(self, key, holder):
        """The revision at which a lock is taken is its token: it only grows."""
        key = named(f"l/{key}")
        free = {"key": key, "target": "CREATE", "create_revision": "0"}
        take = {"request_put": {"key": key, "value": encoded(holder)}}
        answer = self.connection.post("kv/txn", {"compare": [free], "success": [take]})
        if not answer.get("succeeded"):
            raise Declined("the lock is already held")
        return int(answer["header"]["revision"])

    def do_release(self, key, holder):
        key = named(f"l/{key}")
        own = {"key": key, "target": "VALUE", "value": encoded(holder)}
        free = {"request_delete_range": {"key": key}}
        answer = self.connection.post("kv/txn", {"compare": [own], "success": [free]})
        return None if answer.get("succeeded") else False

    def do_status(self, _, __):
        """What this node says of itself; it asks nobody else for that."""
        status = self.connection.post("maintenance/status", {})
        leads = status.get("leader") == status["header"]["member_id"]
        report = {"is_leader": leads, "term": int(status.get("raftTerm", 0))}
        report["applied"] = int(status.get("raftAppliedIndex", 0))
        # Only the leader's view confirms a change, so followers save the request. The members of
        # an external cluster never change, and may have other addresses than clients use.
        if leads and not ARGS.prefix:
            members = self.members()
            report["members"] = [ip_of(one) for one in members if not one.get("isLearner")]
            report["learners"] = [ip_of(one) for one in members if one.get("isLearner")]
        return report

    def members(self):
        return self.connection.post("cluster/member/list", {})["members"]

    def member_id(self, node):
        for member in self.members():
            if ip_of(member) == node["ip"]:
                return member["ID"]
        raise Refused(f"{node['name']} is not a member")

    def do_transfer_leader(self, _, node):
        self.connection.post("maintenance/transfer-leadership", {"targetID": self.member_id(node)})

    def do_add_member(self, _, node):
        learner = {"peerURLs": [f"http://{node['ip']}:2380"], "isLearner": True}
        self.connection.post("cluster/member/add", learner)

    def do_promote_member(self, _, node):
        self.connection.post("cluster/member/promote", {"ID": self.member_id(node)})

    def do_remove_member(self, _, node):
        self.connection.post("cluster/member/remove", {"ID": self.member_id(node)})

    def do_snapshot(self, _, __):
        """Streams a backup of the database and discards it. No request triggers a Raft snapshot."""
        status, _ = self.connection.ask("maintenance/snapshot", {})
        last = self.connection.chunks().strip().rpartition(b"\n")[2] if status == "200" else b"{}"
        if "result" not in json.loads(last):
            raise ValueError(f"HTTP {status}: the snapshot is incomplete: {last[:200]}")

    def do_compact(self, _, __):
        """Compacts up to the current revision. `watch` must return a key's entire history, so this
        first watches the changes that are about to be discarded, and stores them in ARCHIVE."""

        def extended(stored):
            archive = stored[0] or {"revision": 0, "changes": {}}
            newest = {"sort_target": "MOD", "sort_order": "DESCEND", "limit": 1, "keys_only": True}
            answer = self.connection.post("kv/range", {**REGISTERS, **newest})
            last = int(answer["kvs"][0]["mod_revision"]) if "kvs" in answer else 0
            changes = {key: list(values) for key, values in archive["changes"].items()}
            for key, value in self.changes(REGISTERS, archive["revision"] + 1, last):
                # Watched keys hold integers, so the start of any other value is enough.
                changes.setdefault(key, []).append(value[:20] if isinstance(value, str) else value)
            return [{"revision": int(answer["header"]["revision"]), "changes": changes}]

        [archive] = self.revise([ARCHIVE], extended)
        self.connection.post("kv/compaction", {"revision": archive["revision"], "physical": True})

    def do_inject(self, _, fault):
        if fault != "defragment":
            raise Refused(f"unknown fault: {fault}")
        self.connection.post("maintenance/defragment", {})


def main():
    lines, one_line = SimpleQueue(), threading.Lock()

    def serve():
        try:
            etcd = Etcd(ARGS.node, ARGS.reads)
            while line := lines.get():
                asked = json.loads(line)
                answer = json.dumps({"id": asked["id"], **etcd.do(asked)})
                with one_line:
                    print(answer, flush=True)
        except BaseException:
            # Nobody looks at what a thread throws: without this it would never be heard of.
            traceback.print_exc()
            os._exit(1)

    for _ in range(AT_ONCE):
        threading.Thread(target=serve).start()
    try:
        print("ready", flush=True)
        for line in sys.stdin:
            lines.put(line)
    finally:
        for _ in range(AT_ONCE):
            lines.put(None)


main()
