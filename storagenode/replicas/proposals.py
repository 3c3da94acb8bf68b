"""Gathers the commands that one replica's leader wants in its log, and proposes them as groups of entries.

The writes of one message are added to `payloads`, and then proposed together. The table's definition reaches the log in
the same way, whenever the catalog has a newer one than the state machine.
"""

from typing import Protocol

from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.catalog.setbacks import held_for_setback
from trizone.dynamo.table import Table
from trizone.replication.replica import Replica
from trizone.storagenode.replicas.context import ReplicaContext
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.raft_driver import RaftDriver
from trizone.storagenode.state.commands.encrypted import encrypt_payload
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.storage.lmdb_store import LmdbStore


class Proposer(Protocol):
    """The part of `HostedReplica` that its proposals need."""

    partition_id: int
    replica: Replica
    store: LmdbStore
    partition: PartitionMachine
    locked: bool

    def contain(self, work: ReplicaWork, error: Exception, position: int = 0) -> None:
        """Record an unforeseen error of some work."""


class Proposals:
    """What one replica has yet to propose. Only a leader that may write adds to it."""

    def __init__(self, hosted: Proposer, raft: RaftDriver, context: ReplicaContext) -> None:
        self._hosted = hosted
        self._replica = hosted.replica
        self._raft = raft
        self._context = context
        self.payloads: list[bytes] = []
        """Commands that are gathered for the next `propose_gathered`."""
        self.wanted_schema: Table | None = None
        """The catalog's definition of the table, which a leader proposes if its own is older."""

    @property
    def next_position(self) -> int:
        """The position of the next entry added to `payloads`."""
        return self._replica.last_position + 1 + len(self.payloads)

    def propose_gathered(self) -> None:
        """Propose `payloads` as one group of entries."""
        hosted, payloads, self.payloads = self._hosted, self.payloads, []
        if not payloads:
            return
        try:
            if (schema := hosted.partition.schema) is not None and schema.encryption is not None:
                cipher = hosted.store.keys.cipher_of(schema.encryption)
                payloads = [encrypt_payload(payload, cipher) for payload in payloads]
        except Exception as error:  # replies and changes in flight already count on these entries
            hosted.contain(ReplicaWork.APPLYING, error, self.next_position)
            return
        try:
            self._raft.perform(self._replica.propose(payloads, self._context.clock.boottime()))
        except Exception as error:  # the core and the node's log may disagree now, so no caller may contain this
            self._context.tasks.fail(error)
            raise

    def propose(self, payload: bytes) -> int:
        """Propose an internal entry, after those that are gathered, and return its position."""
        position = self.next_position
        self.payloads.append(payload)
        self.propose_gathered()
        return position

    def want_schema(self, table: Table) -> None:
        """Record the catalog's definition of the table, for `propose_schema`."""
        self.wanted_schema = table

    def propose_schema(self) -> None:
        """Propose the wanted definition of the table, if this replica may write and has an older one."""
        replica, wanted = self._replica, self.wanted_schema
        if wanted is None or not (replica.may_write() or replica.begins_log):
            return
        hosted = self._hosted
        if hosted.locked or hosted.store.keys.missing:  # damage can keep a replica without keys from locking
            return
        if replica.membership.version >= AHEAD:
            wanted = held_for_setback(self._context.topology(), wanted, hosted.partition_id, replica.membership)
        current = hosted.partition.schema
        if current is None or current.schema_version < wanted.schema_version:
            try:
                self.payloads.append(hosted.partition.propose_schema(wanted))
            except Exception as error:
                hosted.contain(ReplicaWork.APPLYING, error, self.next_position)
            self.propose_gathered()
