"""Makes the sample writes on a real hosted replica."""

from tests.support.builders.node import commit
from tests.support.samples.partition import Leader
from trizone.replication.messages import NORMAL
from trizone.storagenode.replicas.hosted import HostedReplica


class HostedLeader(Leader):
    """A sample `Leader` whose entries go through the log of `hosted`."""

    def __init__(self, hosted: HostedReplica) -> None:
        self.hosted = hosted
        self.store = hosted.store
        self.partition = hosted.partition
        self._next_id = self.position

    @property
    def position(self) -> int:  # type: ignore[override]  # only the replica moves it
        """The position of the last proposed entry."""
        return self.hosted.replica.last_position

    def _append(self, payload: bytes, kind: int = NORMAL) -> None:
        assert kind == NORMAL
        self.hosted.propose(payload)

    def apply(self, *, together: bool = True) -> None:
        """Commit and apply all that was proposed."""
        assert together
        commit(self.hosted)
