"""`kvcluster demo basic`: reads and writes on the leader and on followers."""

import json
from typing import ClassVar

from redis import ResponseError

from kvcluster.client.error_reply import ErrorReply
from kvcluster.learn.demo.script import Demo, compare_state_hashes, require, step

LEADER, REJECTING, FORWARDING = 1, 2, 3
DOCUMENT = {"name": "Ada", "langs": ["C++", "Python"], "address": {"city": "London", "no": 12}}


class BasicDemo(Demo):
    """Read, write and delete on the leader, then send commands to the followers."""

    name = "basic"
    proves = "the leader serves reads and writes, and followers reject or serve them"
    cluster_options: ClassVar = {
        # The steps need fixed roles, so a stall of the machine must not cause an election.
        "election_timeout_ms": (2000, 3000),
        "node_options": {
            LEADER: {"priority": 10, "primary": True},
            REJECTING: {"follower-mode": "reject"},
            FORWARDING: {"follower-mode": "proxy"},
        },
    }

    @step("Start three nodes", "node 1 is the leader, and nodes 2 and 3 follow in the same term")
    def start(self) -> str:
        return self.check_roles(LEADER)

    @step(
        "Write, read, overwrite and delete on the leader",
        "OK, the value, OK, the new value, 1 deleted, then no value",
    )
    def use_leader(self) -> str:
        replies = [
            self._send(LEADER, "SET", "greeting", "hello"),
            self._send(LEADER, "GET", "greeting"),
            self._send(LEADER, "SET", "greeting", "hello again"),
            self._send(LEADER, "GET", "greeting"),
            self._send(LEADER, "DEL", "greeting"),
            self._send(LEADER, "GET", "greeting"),
        ]
        observed = "; ".join(replies)
        expected = "SET: OK; GET: hello; SET: OK; GET: hello again; DEL: 1; GET: no value"
        return require(observed == expected, observed)

    @step("Store a JSON document", "it is read back byte for byte")
    def store_document(self) -> str:
        document = json.dumps(DOCUMENT)
        self.client.put("person:1", document)
        reply = self._send(LEADER, "GET", "person:1")
        return require(reply == f"GET: {document}", reply)

    @step(
        "Write and read on a follower in reject mode (node 2)",
        "both fail with an error that names the leader, and nothing is stored",
    )
    def use_rejecting_follower(self) -> str:
        write = self._send(REJECTING, "SET", "refused", "1")
        read = self._send(REJECTING, "GET", "person:1")
        stored = self._send(LEADER, "GET", "refused")
        address = self.cluster.address(LEADER)
        return require(
            address in write and address in read and stored == "GET: no value",
            f"{write}; {read}; on the leader, {stored}",
        )

    @step(
        "Write and read on a follower in proxy mode (node 3)",
        "OK and the value, as on the leader",
    )
    def use_forwarding_follower(self) -> str:
        write = self._send(FORWARDING, "SET", "forwarded", "by node 3")
        read = self._send(FORWARDING, "GET", "forwarded")
        return require((write, read) == ("SET: OK", "GET: by node 3"), f"{write}; {read}")

    compare = compare_state_hashes

    def _send(self, node: int, command: str, *arguments: str) -> str:
        """Sends a command to one node, without failover, and formats the reply."""
        with self.cluster.node_client(node, decode_responses=True) as client:
            client.response_callbacks.clear()
            try:
                reply = client.execute_command(command, *arguments)
            except ResponseError as error:
                reply = ErrorReply.from_exception(error).message
        return f"{command}: {'no value' if reply is None else reply}"
