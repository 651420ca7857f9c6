"""Tests the set reads of the built-in NATS client against a mock of JetStream's API."""

import base64
import json
import runpy
import unittest
from pathlib import Path

JetStream = runpy.run_path(Path(__file__).parent / "../systems/nats/client.py")["JetStream"]


class Stream:
    """A stream whose API requests go to a server that has only the first `known` messages."""

    def __init__(self, elements, known=None):
        self.messages = [(f"ordeal.s.{element}", str(element)) for element in elements]
        self.known = known

    def ask(self, subject, *payloads, last=None):
        return [self.answer(subject, payload) for payload in payloads]

    def answer(self, subject, payload):
        visible = self.messages[: self.known]
        if subject.startswith("$JS.API.STREAM.INFO."):
            return {"state": {"first_seq": 1, "last_seq": len(visible)}}
        if subject.startswith("$JS.API.STREAM.MSG.GET."):
            seq = json.loads(payload)["seq"]
            if seq > len(visible):
                return {"error": {"err_code": 10037}}
            subject, data = visible[seq - 1]
            data = base64.b64encode(data.encode())
            return {"message": {"seq": seq, "subject": subject, "data": data}}
        self.messages.append((subject, payload))
        return {"stream": "ORDEAL", "seq": len(self.messages)}


def read_set(stream, reads):
    client = JetStream("127.0.0.1:0", "n1", 3, reads)
    client.nats = stream
    return client.do_read_set(None, None)


class SetReads(unittest.TestCase):
    def test_markers_are_not_elements(self):
        stream = Stream([7, 8])
        self.assertEqual([read_set(stream, "confirmed") for _ in range(2)], [[7, 8], [7, 8]])

    def test_confirmed_read_fails_at_a_deposed_leader(self):
        with self.assertRaises(ValueError):
            read_set(Stream([7, 8], known=1), "confirmed")

    def test_leader_read_writes_nothing_and_may_be_stale(self):
        stream = Stream([7, 8], known=1)
        self.assertEqual((read_set(stream, "leader"), len(stream.messages)), ([7], 2))
