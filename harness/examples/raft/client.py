"""ordeal client for the bundled Raft node: client.py IP:PORT ADMIN_IP:PORT"""

from __future__ import annotations

import sys
from typing import Any

from ordeal_client import Failed, HttpClient, Indeterminate, Request, serve

NODE, ADMIN = sys.argv[1:]


class Raft(HttpClient):
    def api(self, request: Request, path: str, body: object = None, address: str = NODE) -> Any:
        """Sends one POST, or a GET if there is no `body`, and returns the decoded response."""
        method = "GET" if body is None else "POST"
        response = self.call(
            request, method, f"/v1/{path}", json=body, accept=range(300, 600), address=address
        )
        if response.status != 200:
            error = response.json()["error"]
            outcome = Failed if error["definite"] else Indeterminate
            raise outcome(f"{error['code']}: {error['message']}")
        return response.json()

    def kv(self, request: Request, operation: str, **fields: object) -> Any:
        key = "set" if request.key is None else f"register/{request.key}"
        result = self.api(request, f"kv/{operation}", {"key": key, **fields})
        request.term, request.index = result["meta"]["term"], result["meta"]["index"]
        return result

    def read(self, request: Request) -> Any:
        return self.kv(request, "get").get("value")

    def write(self, request: Request) -> None:
        self.kv(request, "put", value=request.value)

    def cas(self, request: Request) -> Any:
        old, new = request.value
        return self.kv(request, "cas", expect=old, value=new)["succeeded"]

    def add(self, request: Request) -> None:
        self.kv(request, "append", element=request.value)

    def read_set(self, request: Request) -> Any:
        return self.read(request) or []

    def status(self, request: Request) -> dict[str, Any]:
        status = self.api(request, "status")
        is_committed = status["members_index"] <= status["commit"]
        hashes = status["hash"]
        return {
            "is_leader": status["role"] == "leader",
            "term": status["term"],
            "applied": status["applied"],
            "digest": f"{hashes['chain']} {hashes['state_hash']} {hashes['sessions_hash']}",
            "first_index": status["first"],
            "last_index": status["last"],
            "snapshot_index": status["snapshot"],
            "snapshots_installed": status["installed"],
            "members": [f"n{node}" for node in status["voters"]],
            "learners": [f"n{node}" for node in status.get("learners", [])],
            "is_changing_members": "outgoing" in status or not is_committed,
            "wall_clock_ns": status["wall_ns"],
            "primary_silent_ms": status.get("silent_ms"),
        }

    def admin(self, request: Request, path: str, **fields: object) -> Any:
        return self.api(request, path, fields, ADMIN)

    def transfer_leader(self, request: Request) -> None:
        self.admin(request, "cluster/transfer", to=request.value["id"])

    def step_down(self, request: Request) -> None:
        self.admin(request, "admin/step-down")

    def campaign(self, request: Request) -> None:
        self.admin(request, "admin/campaign", pre=False)

    def add_member(self, request: Request) -> None:
        self.admin(request, "cluster/add-learner", id=request.value["id"])

    def promote_member(self, request: Request) -> None:
        self.admin(request, "cluster/promote", id=request.value["id"])

    def remove_member(self, request: Request) -> None:
        self.admin(request, "cluster/remove", id=request.value["id"])

    def change_members(self, request: Request) -> None:
        self.admin(request, "cluster/change", voters=[node["id"] for node in request.value])

    def snapshot(self, request: Request) -> None:
        self.admin(request, "admin/snapshot")

    def compact(self, request: Request) -> None:
        self.admin(request, "admin/compact", keep=0)

    def promote_primary(self, request: Request) -> Any:
        return self.admin(request, "admin/promote-primary")["epoch"]


serve(lambda: Raft(NODE))
