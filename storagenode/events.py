"""Passes the events of a node's replicas to the parts that act on them.

A `HostedReplica` calls these methods, so that it need not know the higher layers. Common to several of them:

- `_reports.touch` marks a replica for the next report to auto-admin, and `_session.changed` sends that report now.
- A *beat* is the heartbeat between two nodes. It carries commit positions, and its reply confirms the leaders.
- `after_surge` runs work at once, unless many elections are under way; then it waits until they are over.
- A *lazy* partition exists only in test clusters and has no followers yet, so it needs no early beat or report.
"""

from functools import partial

from trizone.replication.effects import FIRST_EPOCH
from trizone.replication.messages import Message
from trizone.storagenode.control.assembly import Control
from trizone.storagenode.core.log_errors import LogCorrupt
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.replicas.assembly import Replication
from trizone.storagenode.replicas.health import Damage
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.loader import EntryLoader
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.thrifty import ThriftySending
from trizone.storagenode.splits.splits import Splits
from trizone.storagenode.transfer.transfers import Transfers
from trizone.storagenode.trimming.trimming import Trimming
from trizone.storagenode.upkeep.upkeep import NodeUpkeep


class NodeEvents:
    """The `ReplicaEvents` of all replicas on a node."""

    def __init__(
        self,
        parts: NodeParts,
        replication: Replication,
        control: Control,
        readers: ReaderLoop,
        trimming: Trimming,
        transfers: Transfers,
        splits: Splits,
        upkeep: NodeUpkeep,
    ) -> None:
        self._peers = parts.peers
        self._confirmations = parts.peers.confirmations
        self._sending = ThriftySending(parts.peers.link, parts.settings.second_follower_delay)
        self._elections = replication.elections
        self._applier = replication.applier
        self._reports = control.reports.replicas
        self._session = control.session
        self._readers = readers
        self._installer = transfers.installer
        self._slowest = trimming.slowest
        self._repairs = upkeep.repairs
        self._participants = splits.participants
        self._coordinator = splits.coordinator
        self._locking = upkeep.locking
        self._halts = upkeep.halts
        self._loader = EntryLoader(parts.tasks, parts.reader)
        self.elections_won = 0

    def send(self, hosted: HostedReplica, message: Message) -> None:
        """Send an election or leadership-transfer message to its target replica. Delivery is not guaranteed."""
        link = self._peers.link(hosted.nodes.get(message.to, 0))
        if link is not None:
            link.send(hosted, message)

    def wake(self, hosted: HostedReplica, peer: int) -> None:
        """Have the leader's new entries sent to replica `peer`."""
        self._sending.wake(hosted, peer)

    def members_changed(self, hosted: HostedReplica) -> None:
        """Report to auto-admin, and send new voters a beat now so that they confirm the leader."""
        self._reports.touch(hosted.partition_id)
        self._session.changed()
        if hosted.replica.role == "leader":
            self._elections.beat_soon()

    def committed(self, hosted: HostedReplica) -> None:
        """Put the leader's new commit position into the next beat to each follower's node, and release held answers."""
        if self._confirmations.waiting:
            self._confirmations.settle(hosted)
        for member in hosted.replica.membership.members:
            if (beats := self._peers.leads.get(hosted.nodes.get(member.replica, 0))) is not None:
                beats.commit_moved(hosted.partition_id, hosted.replica.commit)

    def role_changed(self, hosted: HostedReplica) -> None:
        """Report to auto-admin, and send a new leader's first beat now: strong reads need its reply."""
        self._confirmations.settle(hosted)
        self._reports.touch(hosted.partition_id)
        may_wait = hosted.is_lazy or _is_being_founded(hosted)
        if not (hosted.dropped or may_wait):
            self._elections.after_surge(self._session.changed)
        if hosted.replica.role == "leader":
            self.elections_won += hosted.raft.note_leadership()
            self._slowest.watch(hosted)
            self._coordinator.consider(hosted)
            if not may_wait:
                self._elections.beat_soon()

    def gone(self, hosted: HostedReplica) -> None:
        """Report that the replica's drop is complete."""
        self._reports.touch(hosted.partition_id)
        if not hosted.is_lazy:
            self._elections.after_surge(self._session.changed)

    def changed(self, hosted: HostedReplica) -> None:
        """Wake propagation to the table's indexes and other regions."""
        self._readers.wake(hosted)

    def sealed(self, hosted: HostedReplica) -> None:
        """Go on with the split that has closed this replica, and report it while its children still depend on it."""
        self._participants.of(hosted).wake()
        self._coordinator.consider(hosted)
        if not hosted.splitting.children_durable:
            self._reports.touch(hosted.partition_id)
            self._session.changed()

    def locked(self, hosted: HostedReplica) -> None:
        """Report that the replica lacks its encryption keys, and have it unlocked as soon as they are there."""
        self._reports.touch(hosted.partition_id)
        self._locking.wake()

    def apply_later(self, hosted: HostedReplica, *, soon: bool) -> None:
        """Schedule the replica to apply its committed entries. `soon`: something waits for them."""
        if soon:
            self._applier.soon(hosted)
        elif hosted.replica.only_epoch_start_unapplied:  # just a new leader's empty entry
            self._elections.after_surge(partial(self._applier.later, hosted))
        else:
            self._applier.later(hosted)

    def load(self, hosted: HostedReplica, first_position: int, last_position: int) -> None:
        """Read these committed entries from the log."""
        self._loader.load(hosted, first_position, last_position)

    def install(self, hosted: HostedReplica, live_peer: int = 0) -> None:
        """Get a snapshot for the replica from its leader, or from `live_peer` while it hears no leader.

        A split's child fetches none while its parent on this node is about to give it its rows. Nor does that parent
        while its children need those rows, since the leader's snapshot may lack them.
        """
        self._installer.install(hosted, live_peer, partial(self._participants.is_passing_rows, hosted))

    def damaged(self, hosted: HostedReplica, fault: Damage, reason: str) -> None:
        """Start repairing the replica, unless the error only comes from using a store that is being discarded."""
        if not hosted.lifecycle.has_failed_sync:
            self._repairs.damaged(hosted, fault, reason)

    def failed(self, hosted: HostedReplica) -> None:
        """Report the replica's unforeseen error, and have it rebuilt if it is halted."""
        self._reports.touch(hosted.partition_id)
        self._halts.consider(hosted)

    def log_damaged(self, hosted: HostedReplica, error: LogCorrupt) -> None:
        """Rebuild the replica from a peer."""
        self._repairs.log_damaged(hosted, error)

    def watch(self, hosted: HostedReplica) -> None:
        """Reschedule the replica's Raft timer, whose deadline may have changed."""
        self._elections.watch(hosted)


def _is_being_founded(hosted: HostedReplica) -> bool:
    """Whether a new partition still awaits its first commit. The report and beat that its leader then sends suffice."""
    return hosted.replica.epoch == FIRST_EPOCH and not hosted.replica.commit
