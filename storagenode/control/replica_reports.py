"""Describes each of a node's replicas for its reports to auto-admin (`reports.py`), and caches the descriptions.

A replica's report is made again only when its `replica_state`, a cheap fingerprint, has changed. A *backfill* sends a
partition's existing items to a new global index, which is then *filled*.
"""

from collections.abc import Iterable, Mapping

import msgspec

from trizone.cluster.catalog.convert import split_to_wire
from trizone.cluster.catalog.jobs import index_job_id
from trizone.cluster.catalog.record_map import changed
from trizone.cluster.replica_problems import ReplicaProblem, error_detail
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import node_pb2
from trizone.dynamo.keys import HASH_SIZE
from trizone.dynamo.table import TableKeys
from trizone.replication.lease import NEVER
from trizone.storagenode.feeds.propagation import Propagation
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.health import HealthState
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.changes.readers import INDEX
from trizone.storagenode.state.locked import committed_seal

SCAN_ALWAYS_MAX = 128
"""With at most this many replicas, every report scans those that had events."""
SCAN_SECONDS = 0.9
"""The scan interval with more replicas: just under the default report interval."""


def problem_of(hosted: HostedReplica) -> ReplicaProblem | None:
    """Return the first reason for which the replica does not work, or None if it works."""
    replica = hosted.replica
    state = hosted.health.state
    if hosted.health.is_only_unchecked:  # the start has left its store for later
        return ReplicaProblem.REPLAYING
    problems = {
        ReplicaProblem.HALTED: hosted.is_halted,
        ReplicaProblem.STRANDED: state is HealthState.STRANDED,
        ReplicaProblem.REPAIRING: state is HealthState.REPAIRING,
        ReplicaProblem.WAITING: hosted.awaited_nodes or (replica.needed_voters and not replica.leader),
        # It is campaigning, other than for a planned (`ordered`) change of leader.
        ReplicaProblem.LEADERLESS: replica.ballot is not None and not replica.ballot.ordered,
        ReplicaProblem.EMPTY: hosted.needs_snapshot,
        ReplicaProblem.FULL: hosted.out_of_space,
        ReplicaProblem.LOCKED: hosted.locked and hosted.store.keys.record is not None,
        ReplicaProblem.REPLAYING: state is HealthState.REPLAYING or hosted.locked,
        ReplicaProblem.FAILING: hosted.errors.incidents,
    }
    return next((problem for problem, applies in problems.items() if applies), None)


def replica_report(hosted: HostedReplica, filled: Iterable[int], sent: Mapping[bytes, bytes]) -> node_pb2.ReplicaReport:
    """Build the report of one replica.

    `filled` has the ids of the indexes that hold all of the partition. `sent` has the last key of each backfill that
    is ahead of its logged progress, by the name of its reader.
    """
    replica = hosted.replica
    applied = hosted.partition.applied
    membership = replica.committed_membership
    problem = problem_of(hosted)
    return node_pb2.ReplicaReport(
        partition=hosted.partition_id,
        replica=replica.replica,
        role=replica.role,
        epoch=replica.epoch,
        leader_replica=replica.leader,
        position=replica.last_position,
        applied=applied.position,
        items=applied.items,
        size=applied.size,
        serving=hosted.serving,
        filled_indexes=sorted(filled),
        jobs=_backfills(hosted, sent) if hosted.serving else (),
        membership_version=membership.version,
        voters=membership.voters,
        old_voters=membership.old_voters,
        learners=membership.learners,
        lacks_state=hosted.needs_snapshot,
        log_only=replica.log_only,
        locked=hosted.locked,
        split=_split_report(hosted),
        trouble=problem,
        trouble_detail=_detail(hosted, problem),
        awaited_nodes=hosted.awaited_nodes,
        errors=[
            node_pb2.ReplicaError(**each._asdict(), halts=each is hosted.errors.halt)
            for each in hosted.errors.incidents
        ],
        last_epoch=replica.log.last_epoch,
        pending_membership=b"" if replica.membership is membership else replica.membership.encode(),
        has_own_state=not replica.lacks_state or _is_restoring(hosted),
        newer_keys=b"" if hosted.store.keys.record is None else _newer_keys(hosted, hosted.store.keys.record.keys),
        prepared=len(hosted.partition.items.marks.applied),
        has_no_records=_has_no_records(hosted),
    )


def _has_no_records(hosted: HostedReplica) -> bool:
    """Return whether the partition has applied its table's deletion, and has forgotten all its streams since."""
    if not hosted.serving or hosted.locked or (schema := hosted.partition.applied_schema) is None:
        return False
    return bool(schema.deleted_name) and not hosted.partition.readers.streams


def _newer_keys(hosted: HostedReplica, keys: TableKeys) -> bytes:
    """Return the replica's keys if the catalog lacks one of them. A recovery then takes them over."""
    if (table := hosted.proposals.wanted_schema) is None:
        return b""
    known = len(table.encryption.data_keys) if table.encryption else 0
    return msgspec.json.encode(keys) if len(keys.data_keys) > known else b""


def _is_restoring(hosted: HostedReplica) -> bool:
    """Return whether a replica without a state may yet get one from the files on its own node."""
    state = hosted.lifecycle.store_state
    is_repairing = hosted.health.state is HealthState.REPAIRING and not hosted.store.is_stand_in
    return state.cause is not None or is_repairing or hosted.lifecycle.awaits_verification


def _detail(hosted: HostedReplica, problem: ReplicaProblem | None) -> str:
    """Return an explanation of the replica's problem for the operator, or "" if there is none."""
    if problem in (ReplicaProblem.HALTED, ReplicaProblem.FAILING):
        return error_detail(*hosted.errors.incidents[0])
    if hosted.health.is_only_unchecked:
        return "the pages of its store are being checked after a crash"
    if hosted.lifecycle.awaits_verification:
        return f"its store is being verified, because {hosted.health.reason}"
    if hosted.replica.lacks_state and not hosted.health.is_damaged:
        return "it has no store, and needs a running replica whose items are as new as the start of its log"
    return "; ".join(filter(None, (hosted.health.reason, hosted.health.blocking_reason)))


def _split_report(hosted: HostedReplica) -> node_pb2.SplitReport | None:
    """Return the progress of the partition's split, if it has one."""
    seal = hosted.partition.lineage.seal
    if seal is None:
        deferred = committed_seal(hosted.partition)  # committed, but not applied yet
        if deferred is not None:
            return node_pb2.SplitReport(split=split_to_wire(deferred.split))
        return hosted.splitting.report
    report = node_pb2.SplitReport(split=split_to_wire(seal.split), sealed_at=seal.position)
    report.retirable = hosted.splitting.report is not None and hosted.splitting.report.retirable
    for each in seal.founders:
        report.members.add(node=each.node, left=each.children[0], right=each.children[1], log_only=each.log_only)
    return report


def _backfills(hosted: HostedReplica, sent: Mapping[bytes, bytes]) -> list[node_pb2.JobProgress]:
    """Return how far each unfinished backfill has come, as the hash of its last key."""
    return [
        node_pb2.JobProgress(
            job=index_job_id(int(reader.id)), checkpoint=sent.get(reader.name, reader.fill.through)[:HASH_SIZE]
        )
        for reader in hosted.partition.readers.all
        if reader.kind == INDEX and reader.fill is not None and not reader.fill.done
    ]


def replica_state(hosted: HostedReplica, filled: frozenset[int]) -> tuple[object, ...]:
    """Return a value that stays equal while `replica_report` would say the same. It takes a tenth of the time."""
    replica = hosted.replica
    return (
        replica.replica,
        hosted.steps,  # rises with every event on the replica, which covers most fields
        replica.commit,
        replica.lacks_state,
        replica.wanted_snapshot is None,
        replica.ballot is None,
        hosted.out_of_space,
        filled,
    )


class ReplicaReports:
    """The cache of a node's replica reports, by partition.

    Roles and memberships are always current. On a large node, positions and sizes may be `SCAN_SECONDS` old.
    """

    def __init__(self, clock: Clock, replicas: ReplicaDirectory, propagation: Propagation) -> None:
        self._clock = clock
        self._replicas = replicas
        self._watchlist = replicas.watchlist(lambda hosted: hosted.feeds_readers)  # indexes fill without an event
        self._propagation = propagation
        self._states: Mapping[int, object] = {}
        self._reports: dict[int, node_pb2.ReplicaReport] = {}
        self._touched: dict[int, None] = {}
        self._scanned_at = NEVER

    def touch(self, partition: int) -> None:
        """Note that the partition's replica was opened or dropped, or has another role or membership."""
        self._touched[partition] = None

    def touch_all(self) -> None:
        """Make the next report show every replica as it is then."""
        self._scanned_at = NEVER

    def states(self) -> Mapping[int, object]:
        """Return each replica's `replica_state`, by partition."""
        self._refresh()
        return self._states

    def reports(self, partitions: frozenset[int] | None = None) -> list[node_pb2.ReplicaReport]:
        """Return the reports of these partitions' replicas, or of all."""
        self._refresh()
        wanted = self._states if partitions is None else sorted(filter(self._states.__contains__, partitions))
        for partition in wanted:
            if partition not in self._reports and (hosted := self._replicas.get(partition)) is not None:
                self._reports[partition] = replica_report(
                    hosted, self._propagation.filled(hosted), self._propagation.sent(hosted)
                )
        return [self._reports[partition] for partition in wanted if partition in self._reports]

    def _refresh(self) -> None:
        """Update the states of the replicas that may have changed, and discard their outdated reports."""
        now = self._clock.boottime()
        touched, self._touched = self._touched, {}
        if len(self._states) <= SCAN_ALWAYS_MAX or now - self._scanned_at >= SCAN_SECONDS:
            self._scanned_at = now
            touched |= dict.fromkeys(self._states.keys() - self._replicas.open.keys())
            touched.update((hosted.partition_id, None) for hosted in self._watchlist())
        new = {}
        gone = []
        for partition in touched:
            if (hosted := self._replicas.get(partition)) is None:
                gone.append(partition)
                self._reports.pop(partition, None)
                continue
            state = replica_state(hosted, self._propagation.filled(hosted))
            if state != self._states.get(partition):
                new[partition] = state
                self._reports.pop(partition, None)
        self._states = changed(self._states, new, gone)
