"""A client of one RabbitMQ node: client.py HOST PORT BROKERS.

A publish that is not confirmed, even one that the broker rejects, may still reach the queue. The
queue does not confirm a consumer's acknowledgment, so a dequeued message may be delivered again.
pika never retries.

Status and admin requests call the functions behind `rabbitmq-queues` through `erl_call`, because
that tool needs a second to start.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pika

from ordeal_client import Client, Failed, Indeterminate, Request, serve

HOST, PORT, BROKERS = sys.argv[1], int(sys.argv[2]), sys.argv[3].split(",")
QUEUE = "ordeal"
# These take at least two minutes, which outlasts a fault.
REMOVAL_ATTEMPTS = 1200
# Not every installation has it in PATH.
ERL_CALL = Path(shutil.which("erl") or "erl").resolve().with_name("erl_call")

STATUS = f"""
true = rabbit:is_running(),
Id = {{'%2F_{QUEUE}', node()}},
Name = fun({{_, Node}}) -> lists:last(string:split(atom_to_binary(Node), "@")) end,
case {{catch ra:key_metrics(Id), catch ra:members({{local, Id}}, 500)}} of
  {{#{{state := State, term := Term, last_applied := Applied}}, {{ok, Members, _}}}} ->
    #{{is_leader => State == leader, term => Term, applied => Applied,
      members => lists:map(Name, Members)}};
  _ -> #{{is_leader => false}}
end
"""

# The number of messages, including unacknowledged ones, according to the leader.
MESSAGES = f"""
{{ok, Queue}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{QUEUE}">>)),
Query = {{rabbit_fifo, query_messages_total, []}},
{{ok, Count, _}} = ra:consistent_query(amqqueue:get_pid(Queue), Query),
Count
"""

# The definitions for a change of the member `Node`. `Settle` commits a command, which also commits
# or undoes every earlier change, and returns the leader. A running change is registered under the
# name `Change`, because its node completes it even after the request has timed out.
MEMBERSHIP = f"""
Member = fun(Name) -> {{'%2F_{QUEUE}', Name}} end,
Members = lists:map(Member, maps:get(nodes, amqqueue:get_type_state(Queue))),
Others = lists:delete(Member(Node), Members),
Settle = fun Retry(Attempts) ->
  case ra:process_command(Others, rabbit_fifo:make_garbage_collection(), 1000) of
    {{ok, _, Leader}} -> Leader;
    _ when Attempts == 1 -> throw(timeout);
    _ -> timer:sleep(100), Retry(Attempts - 1)
  end
end,
IsMember = fun(Attempts) ->
  {{ok, Committed, _}} = ra:members(Settle(Attempts)),
  lists:member(Member(Node), Committed)
end,
Change = list_to_atom("change of " ++ atom_to_list(Node)),
catch register(Change, self())
"""

# `delete_member` destroys the replica once the removal is appended, although a new leader may still
# undo that. So the removal is committed first. Given the queue's name instead of its earlier
# record, `delete_member` would keep the replica if the leader has updated that record meanwhile.
REMOVE = f"""{MEMBERSHIP},
case ra:remove_member(Member(node()), Member(Node)) of
  {{error, Reason}} when Reason /= not_member -> throw(Reason);
  _ -> ok
end,
case IsMember({REMOVAL_ATTEMPTS}) of
  true -> undone;
  false -> rabbit_quorum_queue:delete_member(Queue, Node)
end
"""

# A change that a kill interrupts can leave a replica that is no member, or a record that still
# lists it. `add_member` then fails, or succeeds without effect, until those are deleted. That is
# safe once every broker confirms that no other change of this member is running.
ADD = f"""{MEMBERSHIP},
Add = fun() -> rabbit_quorum_queue:add_member(<<"/">>, <<"{QUEUE}">>, Node, voter, 10000) end,
IsOnlyChange = fun() ->
  Replies = erpc:multicall(rabbit_nodes:list_members(), erlang, whereis, [Change], 1000),
  lists:usort(Replies) -- [{{ok, undefined}}, {{ok, self()}}] == []
end,
Result = Add(),
HasRemains = lists:member(Member(Node), Members)
  orelse string:find(io_lib:format("~0p", [Result]), "already_started") /= nomatch,
case HasRemains andalso IsOnlyChange() andalso not IsMember(3) of
  true -> rabbit_quorum_queue:delete_member(Queue, Node), Add();
  false -> Result
end
"""


def evaluate(request: Request, expression: str) -> Any:
    """Evaluates an Erlang expression on this node. Its value must be representable as JSON."""
    # The node reuses the names of its callers, so the output of an abandoned call can arrive too.
    tag = uuid.uuid4().hex
    script = f'io:format("{tag}~s~n", [rabbit_json:encode(begin {expression} end)]).\n'
    command = [str(ERL_CALL), "-sname", f"rabbit@{HOST}", "-c", "ordeal", "-R"]
    result = subprocess.run(
        [*command, "-fetch_stdout", "-no_result_term", "-e"],
        input=script,
        capture_output=True,
        text=True,
        timeout=request.remaining(),
    )
    _, _, output = result.stdout.partition(tag)
    if result.returncode != 0 or not output:
        error = result.stderr.replace(script.strip(), "").strip(": \n")
        raise Indeterminate(error or "the node is not running RabbitMQ")
    return json.loads(output.splitlines()[0])


def decode(body: bytes) -> Any:
    """Returns the JSON value of a message, or its text if it is corrupted."""
    try:
        return json.loads(body)
    except ValueError:
        return body.decode(errors="replace")


def expire() -> None:
    raise TimeoutError("no response")


class Broker(Client):
    def connect(self, request: Request) -> None:
        if request.f not in ("setup", "enqueue", "dequeue", "drain"):
            return
        timeout = request.remaining()
        self.connection: Any = pika.BlockingConnection(
            pika.ConnectionParameters(
                HOST,
                PORT,
                heartbeat=0,  # A blocking connection sends none while it is idle.
                socket_timeout=timeout,
                stack_timeout=timeout,
            )
        )
        with self.deadline(request):
            self.channel = self.connection.channel()
            self.channel.confirm_delivery()

    # pika's blocking calls have no timeouts, and its `close` waits for the broker.
    def close(self) -> None:
        self.connection._impl._transport._sock.close()
        self.connection._impl.ioloop.close()

    @contextmanager
    def deadline(self, request: Request) -> Iterator[None]:
        loop = self.connection._impl.ioloop
        timer = loop.call_later(request.remaining(), expire)
        yield
        loop.remove_timeout(timer)

    def acknowledge(self, request: Request) -> None:
        """Acknowledges all deliveries, and waits until the channel has processed that."""
        with self.deadline(request):
            self.channel.basic_ack(0, multiple=True)
            self.channel.basic_qos()

    def setup(self, request: Request) -> None:
        # A queue gets members only on the nodes that are running when it is declared.
        running = evaluate(request, "length(rabbit_nodes:list_running())")
        if running < len(BROKERS):
            raise Failed(f"only {running} nodes are running")
        arguments = {
            "x-queue-type": "quorum",
            "x-quorum-initial-group-size": len(BROKERS),
            "x-delivery-limit": 1_000_000,  # By default, 20 redeliveries drop a message.
        }
        with self.deadline(request):
            self.channel.queue_declare(QUEUE, durable=True, arguments=arguments)

    def enqueue(self, request: Request) -> None:
        persistent = pika.BasicProperties(delivery_mode=2)
        body = json.dumps(request.value)
        with self.deadline(request):
            self.channel.basic_publish("", QUEUE, body, persistent, mandatory=True)

    def dequeue(self, request: Request) -> Any:
        # The broker requeues an unacknowledged message when its channel closes.
        with request.no_effect(), self.deadline(request):
            delivery, _, body = self.channel.basic_get(QUEUE)
            if delivery is None:
                return None
            request.taken = decode(body)
        self.acknowledge(request)
        return request.taken

    def drain(self, request: Request) -> list[Any]:
        # A consumer is much faster than `basic_get`, but it is served by the local member. If that
        # lags, the leader assigns messages that never arrive, until the channel closes.
        elements = []
        with request.no_effect(), self.deadline(request):
            for delivery, _, body in self.channel.consume(QUEUE, inactivity_timeout=1):
                if delivery is None:
                    break
                elements.append(decode(body))
            self.channel.cancel()
            request.taken = elements
        self.acknowledge(request)
        with self.deadline(request):
            self.channel.close()
            self.channel = self.connection.channel()
            self.channel.confirm_delivery()
        # An empty `basic_get` says nothing about messages that are assigned to other channels.
        while evaluate(request, MESSAGES) > 0:
            with self.deadline(request):
                while (message := self.channel.basic_get(QUEUE))[0] is not None:
                    elements.append(decode(message[2]))
                    self.channel.basic_ack(message[0].delivery_tag)
        return elements

    def status(self, request: Request) -> Any:
        return evaluate(request, STATUS)

    def order(self, request: Request, expression: str, success: str) -> None:
        """Evaluates `expression` for `Queue`. In it, `Node` is the requested member."""
        result = evaluate(
            request,
            f"""Node = 'rabbit@{request.value["name"]}',
            {{ok, Queue}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{QUEUE}">>)),
            iolist_to_binary(io_lib:format("~0p", [catch begin {expression} end]))""",
        )
        if not result.startswith(success):
            raise Indeterminate(result) if "timeout" in result else Failed(result)

    def transfer_leader(self, request: Request) -> None:
        self.order(request, "rabbit_quorum_queue:transfer_leadership(Queue, Node)", "{migrated,")

    def add_member(self, request: Request) -> None:
        self.order(request, ADD, "ok")

    def remove_member(self, request: Request) -> None:
        self.order(request, REMOVE, "ok")


serve(Broker)
