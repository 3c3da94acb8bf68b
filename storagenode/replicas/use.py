"""The handle with which background work notices that its replica has changed.

Such work is not cancelled, because its threads may still use the store. It asks its handle after each `await`.
"""

from typing import NamedTuple, Protocol

from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.state.partition import PartitionMachine


class UsedReplica(Protocol):
    """The part of `HostedReplica` that a handle needs."""

    partition: PartitionMachine

    def allows(self, purpose: StorePurpose) -> bool:
        """Return whether none of the replica's states forbids this purpose."""
        ...


class ReplicaUse(NamedTuple):
    """One use of a replica's rows. `machine` is the state machine with which it began."""

    hosted: UsedReplica
    purpose: StorePurpose
    machine: PartitionMachine

    @property
    def is_valid(self) -> bool:
        """Whether the purpose is allowed, and the replica has been neither locked nor given other rows since."""
        return self.hosted.partition is self.machine and self.hosted.allows(self.purpose)
