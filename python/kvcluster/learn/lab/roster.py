"""Follows the cluster's membership in the statuses of its nodes."""

from collections.abc import Iterable

from kvcluster.client.replies import NodeStatus, mapping, text


class Roster:
    """The newest configuration that is known to be committed.

    Attributes:
        roles: The role of each member: `voter`, `learner`, `incoming` or `outgoing`.
    """

    def __init__(self, voters: Iterable[int]) -> None:
        self.roles = dict.fromkeys(voters, "voter")
        self._position = (0, 0)  # The last term and index of the most up-to-date log.
        self._listed = self.roles  # The configuration in that log, which may be uncommitted.
        self._listed_by_index = 0

    def update(self, status: NodeStatus) -> None:
        """Records a status. Ignores a node that lags, because it lists former members."""
        position = (int(mapping(status.fields["raft"])["last_term"]), status.last_index)
        if status.phase != "serving" or position < self._position:
            return
        self._position = position
        members = map(mapping, status.fields["members"])
        listed = {int(member["id"]): text(member["role"]) for member in members}
        if listed != self._listed:
            self._listed, self._listed_by_index = listed, status.last_index
        if status.commit_index >= min(self._listed_by_index, status.last_index):
            self.roles = listed
