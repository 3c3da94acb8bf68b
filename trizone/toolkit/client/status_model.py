"""Turns a survey of a cluster into the state of its processes, tables and partitions. No I/O.

A *survey* has the catalog, a report from each storage node that answered, and a reply from each *member* of auto-admin.
The catalog says where replicas should be (their *places*), and the reports say how they are. A log-only replica holds
no items. Start reading at `status_of`.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from trizone.cluster.catalog.acknowledgements import ACKNOWLEDGED, EVENTS, kind_of
from trizone.cluster.catalog.convert import partition_from_wire, record_from_wire
from trizone.cluster.catalog.history import HISTORIES, OWN_HISTORY, CatalogHistory
from trizone.cluster.catalog.jobs import JOBS, Job
from trizone.cluster.catalog.records import Records, merge_records
from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.catalog.roster import AbsentProcesses, absent_processes, count_connected
from trizone.cluster.catalog.upgrade_hold import HELD, UPGRADES
from trizone.cluster.clients.survey import Survey
from trizone.cluster.disk_use import NodeDiskUse
from trizone.cluster.encryption.key_states import INACCESSIBLE
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2
from trizone.dynamo.access.condition_keys import unevaluable_denies
from trizone.dynamo.access.readings import ambiguous_policies
from trizone.dynamo.keys import AFTER_ALL_KEYS
from trizone.dynamo.table import decode_table
from trizone.toolkit.client.backup_status import (
    BackupAge,
    BackupQuota,
    PartialBackup,
    backup_age,
    describe_backups,
    partial_backup,
    tight_backup_quota,
)
from trizone.toolkit.client.certificate_status import CertificateWarning, certificate_warnings, describe_certificates
from trizone.toolkit.client.clock_status import ClockProblem, clock_problems
from trizone.toolkit.client.encryption_status import EncryptionStatus, encryption_status, table_encryption
from trizone.toolkit.client.fault_status import InjectedFault, injected_faults
from trizone.toolkit.client.link_status import TroubledLink, links_in_trouble
from trizone.toolkit.client.move_status import MoveStatus, moves_of, stall_warnings
from trizone.toolkit.client.node_warnings import node_warnings, router_warnings
from trizone.toolkit.client.paging_status import NoPrefetch, no_prefetch
from trizone.toolkit.client.partner_status import PartnerWait, member_waits, node_waits
from trizone.toolkit.client.problem_status import NodeProblem, node_problems, replica_errors, shown_name
from trizone.toolkit.client.recovery_status import RecoveryStatus, describe_recovery, recovery_status
from trizone.toolkit.client.request_status import FailingRequests, failing_requests
from trizone.toolkit.client.room_status import CrowdedNode, crowded_nodes
from trizone.toolkit.client.sickness_status import (
    REFUSED_REMEDY,
    BrokenLink,
    ImpairedNode,
    NodeShortage,
    broken_links,
    impaired_nodes,
    shortages,
    slow_nodes,
)
from trizone.toolkit.client.window_status import BrokenWindow, broken_windows
from trizone.toolkit.client.work_status import WorkStatus, running_work
from trizone.toolkit.local.data_directory import ProcessRecord

REPLICAS = 3
"""The replication factor."""
FINDINGS_NAMED = 3


class ReplicaStatus(msgspec.Struct, frozen=True):
    """One replica; `role` is "unknown" and the positions None while its node does not answer."""

    node: str
    zone: str
    role: str
    position: int | None
    applied: int | None


class PartitionStatus(msgspec.Struct, frozen=True):
    """One partition. `range` is its first and last hash in hexadecimal; `leader` the node's name, if one leads.

    `state` is ok, rebuilding (its membership is changing) or degraded (a full replica does not respond or work, there
    are too few replicas, or two share a zone).

    `keys` are its row keys in hexadecimal: the lowest, and the first above it, or None at the table's end. The units
    are per second, and None while auto-admin has no leader. `unsplittable` says why a hot partition does not split.
    """

    table: str
    partition: int
    range: tuple[str, str]
    epoch: int
    leader: str | None
    replicas: tuple[ReplicaStatus, ...]
    state: str = "ok"
    keys: tuple[str, str | None] = ("", None)
    items: int | None = None
    size_bytes: int | None = None
    read_units: float | None = None
    write_units: float | None = None
    parent: int | None = None
    children: tuple[int, ...] = ()
    splitting: bool = False
    unsplittable: str = ""

    @property
    def base_table(self) -> str:
        """`table` without the name of an index."""
        return self.table.partition("/")[0]


class TableStatus(msgspec.Struct, frozen=True):
    """One table. `key` has the types of its key attributes. The counts are None while a partition does not report."""

    name: str
    status: str
    key: dict[str, str]
    items: int | None
    size_bytes: int | None
    indexes: tuple[str, ...]
    encryption: str = "off"
    """off, encrypting, values-only, unconfirmed, on or locked (encryption_status.py)."""


class AutoAdminStatus(msgspec.Struct, frozen=True):
    """One member of auto-admin. `role`: leader, follower or candidate; learner while it does not vote, waiting while it
    has not found the others, unknown while it does not answer."""

    name: str
    role: str
    epoch: int | None
    position: int | None
    applied: int | None


class ArchiveStatus(msgspec.Struct, frozen=True):
    """The cluster's part of the archive. `tables` counts those whose changes it follows."""

    location: str
    size_bytes: int
    tables: int
    lag_seconds: float
    problems: tuple[str, ...]
    history: str = ""
    """The name of its folder in `clusters/`."""
    forked_from: str = ""
    broken_windows: tuple[BrokenWindow, ...] = ()


class PastEvent(msgspec.Struct, frozen=True):
    """One of the archive's problems that is over, and so can be acknowledged. `text` is that of the problem."""

    id: str
    kind: str
    text: str
    is_acknowledged: bool


class Status(msgspec.Struct, frozen=True):
    """What `trizone status` prints."""

    endpoint: str
    processes: tuple[ProcessRecord, ...]
    partitions: tuple[PartitionStatus, ...]
    auto_admins: tuple[AutoAdminStatus, ...] = ()
    region: str = ""
    has_catalog: bool = True
    tables: tuple[TableStatus, ...] = ()
    silent: frozenset[str] = frozenset()
    """Addresses of the auto-admins and storage nodes that did not answer."""
    survivors: Mapping[int, tuple[str, ...]] = {}
    """For each partition that has lost its majority, the nodes that answer and hold its items."""
    sealed_partitions: tuple[PartitionStatus, ...] = ()
    jobs: Mapping[str, Job] = {}
    archive: ArchiveStatus | None = None
    """None while it is unused, or auto-admin has no leader."""
    encryption: EncryptionStatus | None = None
    """None while it is unused."""
    own_addresses: tuple[str, ...] = ()
    """Each router's `own_listen`. Routers of one machine may share the address in `processes`."""
    problems: tuple[NodeProblem, ...] = ()
    unevaluable_denies: tuple[str, ...] = ()
    """A sentence for each stored policy with a Deny that Trizone cannot evaluate."""
    unmatched_denies: tuple[str, ...] = ()
    """A sentence for each stored policy with a Deny whose action, resource or principal never matches."""
    ambiguous_policies: tuple[str, ...] = ()
    """A line for each stored policy whose meaning has changed."""
    events: tuple[tuple[float, str], ...] = ()
    """The Unix time and the text of the latest failures and elections."""
    clocks: tuple[ClockProblem, ...] = ()
    impaired: tuple[ImpairedNode, ...] = ()
    broken_links: tuple[BrokenLink, ...] = ()
    slow_nodes: Mapping[str, str] = {}
    """The measurement of each node that is slow without being impaired for it."""
    refusals: tuple[str, ...] = ()
    """Which processes refuse each other's calls, why, and the remedy."""
    catalog_problems: tuple[str, ...] = ()
    """What auto-admin waits for before it adopts a node's copy of the catalog."""
    fork: str = ""
    node_warnings: tuple[str, ...] = ()
    """Duplicate names, wrong regions and misspelled zones."""
    scheduled_backup: BackupAge | None = None
    partial_backup: PartialBackup | None = None
    backup_quota: BackupQuota | None = None
    """None while the backups have ample room."""
    upgrade_held: bool = False
    absent_nodes: tuple[str, ...] = ()
    """The catalog's storage nodes that did not answer."""
    region_links: tuple[TroubledLink, ...] = ()
    expiring_certificates: tuple[CertificateWarning, ...] = ()
    recovery: RecoveryStatus | None = None
    shortages: tuple[NodeShortage, ...] = ()
    moves: tuple[MoveStatus, ...] = ()
    work: tuple[WorkStatus, ...] = ()
    no_prefetch: NoPrefetch | None = None
    failing_requests: tuple[FailingRequests, ...] = ()
    past_events: tuple[PastEvent, ...] = ()
    crowded_nodes: tuple[CrowdedNode, ...] = ()
    disk_use: tuple[NodeDiskUse, ...] = ()
    """Empty unless the nodes were asked for it."""
    faults: tuple[InjectedFault, ...] = ()
    absent_processes: tuple[AbsentProcesses, ...] = ()
    """The routers and replicators that have stopped without being retired."""
    partner_waits: tuple[PartnerWait, ...] = ()


def status_of(endpoint: str, survey: Survey, launched: Sequence[ProcessRecord] = ()) -> Status:
    """Return the status that a survey shows.

    `launched` are the processes of `trizone up`; without them the survey says which there are.
    """
    catalog = common_pb2.CatalogUpdate.FromString(survey.catalog)
    reports = {report.node.node: report for report in map(node_pb2.Report.FromString, survey.reports)}
    members = {address: admin_pb2.StatusReply.FromString(reply or b"") for address, reply in survey.members.items()}
    processes = tuple(launched or _processes(survey.region, catalog, reports, members))
    admins = [process for process in processes if process.role == "autoadmin"]
    names = {report.node.name for report in reports.values()}
    silent = [each for each in processes if each.role == "storagenode" and each.name not in names]
    silent += [each for each in admins if survey.members[each.address] is None]
    replicas = {replica.replica: replica for report in reports.values() for replica in report.replicas}
    definitions = [decode_table(record.definition) for record in catalog.tables]
    answering = {address: member for address, member in members.items() if survey.members[address] is not None}
    unheard = tuple(each.name for each in silent)
    encryption = encryption_status(definitions, list(reports.values()), answering, unheard, catalog.feature_level)
    refusals = {text for report in reports.values() for text in report.refusals}
    refusals |= {text for member in members.values() for text in member.refusals}
    node_names = {node.node: node.name for node in catalog.nodes}
    links = broken_links(reports.values(), node_names, _routers(members.values()), members)
    if refusals:  # they may be harmless, as during a rebuild, so each link keeps its own remedy too
        links = tuple(replace(link, remedy=f"{REFUSED_REMEDY} {link.remedy}") for link in links)
    nodes = [node for node in catalog.nodes if not node.removed]
    region = max((member.region for member in members.values()), default="")
    records = merge_records({}, map(record_from_wire, catalog.records))
    active = partitions(catalog, reports.values())
    sealed = partitions(catalog, reports.values(), common_pb2.PartitionRecord.SEALED)
    survivors = dict(_survivors(catalog, replicas))
    tables_by_partition = {each.partition: each.base_table for each in (*active, *sealed)}
    return Status(
        endpoint=endpoint,
        processes=processes,
        partitions=_with_loads(active, members.values()),
        sealed_partitions=sealed,
        auto_admins=tuple(_auto_admin(process.name, members[process.address].member) for process in admins),
        region=survey.region,
        has_catalog=bool(catalog.nodes),
        tables=tuple(_tables(catalog, replicas, encryption)),
        encryption=encryption,
        silent=frozenset(process.address for process in silent),
        survivors=survivors,
        archive=next(_archives(members.values()), None),
        own_addresses=tuple(each.address for each in _routers(members.values())),
        recovery=recovery_status(records, node_names),
        jobs=JOBS.all(records),
        fork=(HISTORIES.get(records, OWN_HISTORY) or CatalogHistory()).fork,
        problems=(
            *replica_errors(catalog, reports.values()),
            *node_problems(reports.values(), members.values(), silent),
        ),
        unevaluable_denies=(*survey.unevaluable_denies, *unevaluable_denies((), definitions)),
        ambiguous_policies=(*survey.ambiguous_policies, *ambiguous_policies((), definitions)),
        unmatched_denies=tuple(sorted(set(survey.unmatched_denies))),
        events=tuple((each.time, each.text) for member in members.values() for each in member.events),
        clocks=clock_problems(reports.values()),
        impaired=impaired_nodes(reports.values()),
        broken_links=links,
        node_warnings=(
            *node_warnings(nodes, reports, region),
            *router_warnings(_routers(members.values()), nodes),
            *stall_warnings(members.values(), node_names),
        ),
        scheduled_backup=backup_age(members.values()),
        partial_backup=partial_backup(members.values()),
        backup_quota=tight_backup_quota(members.values()),
        upgrade_held=bool(UPGRADES.get(records, HELD)),
        absent_nodes=tuple(sorted(node.name for node in nodes if node.name not in names)),
        absent_processes=() if launched else _absent_processes(records, members.values()),
        refusals=tuple(sorted(refusals)),
        catalog_problems=tuple(text for member in members.values() for text in member.catalog_problems),
        region_links=links_in_trouble(definitions, records),
        expiring_certificates=certificate_warnings(survey, [*reports.values(), *members.values()]),
        crowded_nodes=crowded_nodes(reports.values(), definitions),
        shortages=shortages(reports.values()),
        slow_nodes=slow_nodes(reports.values()),
        moves=tuple(_moves(catalog, reports, (*active, *sealed))),
        work=running_work(JOBS.all(records), members.values()),
        faults=injected_faults(members.values()),
        no_prefetch=no_prefetch(reports.values()),
        failing_requests=failing_requests(_routers(members.values())),
        past_events=tuple(_past_events(members.values(), ACKNOWLEDGED.get(records, EVENTS) or ())),
        partner_waits=(
            *node_waits(reports, node_names, tables_by_partition, survivors),
            *member_waits(admins, members),
        ),
    )


def _absent_processes(records: Records, members: Collection[admin_pb2.StatusReply]) -> tuple[AbsentProcesses, ...]:
    """Return the processes that auto-admin's leader misses. Without a leader, nobody knows."""
    if not any(each.member.serving for each in members):
        return ()
    replicators = (each for member in members for each in member.replicators)
    return absent_processes(records, count_connected(_routers(members), replicators))


def _past_events(members: Iterable[admin_pb2.StatusReply], acknowledged: Collection[str]) -> Iterator[PastEvent]:
    for id_, text in sorted(pair for member in members for pair in member.archive.past_events.items()):
        yield PastEvent(id_, kind_of(id_), text, id_ in acknowledged)


def _moves(
    catalog: common_pb2.CatalogUpdate, reports: Mapping[int, node_pb2.Report], shown: Iterable[PartitionStatus]
) -> Iterator[MoveStatus]:
    records = {record.partition: record for record in catalog.partitions}
    names = {node.node: node.name for node in catalog.nodes}
    fit = frozenset(node for node, report in reports.items() if not report.impairment.reason)
    copies = {(node, each.partition): each for node, report in reports.items() for each in report.copies}
    for each in shown:
        yield from moves_of(records[each.partition], each.table, each.leader, names, fit, copies)


def notices(status: Status) -> Iterator[tuple[str, str]]:
    """Yield the subject and the paragraph of each warning that has its remedy within. Long lists are cut short."""
    single_copies = sum(len(each.replicas) == 1 and each.epoch >= AHEAD for each in status.partitions)
    lacks_majority = bool(status.survivors)
    by_subject = {
        "recovery": list(
            describe_recovery(status.recovery, lacks_majority=lacks_majority, single_copies=single_copies)
        ),
        "catalog": status.catalog_problems,
        "backups": list(describe_backups(status.scheduled_backup, status.partial_backup, status.backup_quota)),
        "certificates": list(describe_certificates(status.expiring_certificates)),
        "refusals": _first_of(status.refusals),
        "nodes": _first_of(status.node_warnings),
        "regions": _first_of(list(dict.fromkeys(link.explanation for link in status.region_links))),
    }
    return ((subject, text) for subject, texts in by_subject.items() for text in texts)


def status_findings(status: Status) -> Iterator[str]:
    """Yield only the paragraphs of the `notices`."""
    return (text for _, text in notices(status))


def _first_of(texts: Sequence[str]) -> Sequence[str]:
    if len(texts) <= FINDINGS_NAMED:
        return texts
    return [*texts[:FINDINGS_NAMED], f"trizone status --json lists {len(texts) - FINDINGS_NAMED:,} more of these."]


def health_of(partition: PartitionStatus, status: Status) -> str:
    """Return the partition's state, unless it has no majority or no leader."""
    if partition.partition in status.survivors:
        return "no majority"
    return partition.state if partition.leader else "no leader"


def _with_loads(
    found: tuple[PartitionStatus, ...], members: Iterable[admin_pb2.StatusReply]
) -> tuple[PartitionStatus, ...]:
    """Return the partitions with the loads that auto-admin's leader reports, if there is a leader."""
    leader = next((reply for reply in members if reply.member.serving), None)
    if leader is None:
        return found
    loads = defaultdict(admin_pb2.PartitionLoad, {load.partition: load for load in leader.loads})
    pairs = ((partition, loads[partition.partition]) for partition in found)
    return tuple(
        replace(each, read_units=round(load.read, 1), write_units=round(load.write, 1), unsplittable=load.unsplittable)
        for each, load in pairs
    )


def _archives(members: Iterable[admin_pb2.StatusReply]) -> Iterator[ArchiveStatus]:
    for each in (member.archive for member in members):
        if each.size or each.tables or each.problems:
            lag = round(each.lag_seconds, 1)
            problems = tuple(each.problems)
            windows = broken_windows(each)
            yield ArchiveStatus(
                each.location, each.size, each.tables, lag, problems, each.history, each.forked_from, windows
            )


def _processes(
    region: str,
    catalog: common_pb2.CatalogUpdate,
    reports: Mapping[int, node_pb2.Report],
    members: Mapping[str, admin_pb2.StatusReply],
) -> Iterator[ProcessRecord]:
    """Yield the processes that a survey shows.

    Auto-admins are named by their addresses. A router is known if it watches their leader, or took the survey.
    """
    for address, reply in members.items():
        yield ProcessRecord(address, "autoadmin", region, None, reply.pid or None, address, "")
    nodes = catalog.nodes or [report.node for report in reports.values()]  # a lost catalog lists none
    for node in sorted(nodes, key=lambda node: (node.zone, node.name)):
        if not node.removed:
            pid = reports[node.node].pid if node.node in reports else None
            yield ProcessRecord(node.name, "storagenode", region, node.zone, pid, node.address, node.metrics)
    for router in _routers(members.values()):
        address = router.advertised or router.address
        yield ProcessRecord(router.name, "router", region, router.zone or None, router.pid, address, router.metrics)


def _routers(members: Iterable[admin_pb2.StatusReply]) -> list[common_pb2.RouterRecord]:
    return sorted((each for reply in members for each in reply.routers), key=lambda each: each.name)


def _auto_admin(name: str, member: admin_pb2.MemberRecord) -> AutoAdminStatus:
    if not member.role:
        return AutoAdminStatus(name, "unknown", None, None, None)
    return AutoAdminStatus(name, member.role, member.epoch, member.position, member.applied)


def _active(catalog: common_pb2.CatalogUpdate) -> list[common_pb2.PartitionRecord]:
    return [record for record in catalog.partitions if record.state == common_pb2.PartitionRecord.ACTIVE]


def _has_items(replica: node_pb2.ReplicaReport) -> bool:
    return not replica.log_only and not replica.lacks_state


def _tables(
    catalog: common_pb2.CatalogUpdate,
    replicas: Mapping[int, node_pb2.ReplicaReport],
    encryption: EncryptionStatus | None,
) -> Iterator[TableStatus]:
    """Yield the users' tables in the order of names, counted at the replica of each partition that has applied most."""
    newest = defaultdict(list)
    for partition in _active(catalog):
        answering = (replicas[place.replica] for place in partition.replicas if place.replica in replicas)
        newest[partition.table].append(max(filter(_has_items, answering), key=lambda each: each.applied, default=None))
    for record in sorted((record for record in catalog.tables if record.name), key=lambda record: record.name):
        table = decode_table(record.definition)
        counts = [replica for replica in newest[record.table] if replica is not None]
        complete = len(counts) == len(newest[record.table])
        yield TableStatus(
            name=record.name,
            status=INACCESSIBLE if table.key_refusal and table.status == "ACTIVE" else table.status,
            key={name: table.attribute_types[name] for name in table.keys.attributes},
            items=sum(replica.items for replica in counts) if complete else None,
            size_bytes=sum(replica.size for replica in counts) if complete else None,
            indexes=tuple(index.name for index in table.indexes),
            encryption=table_encryption(table, encryption),
        )


def _survivors(
    catalog: common_pb2.CatalogUpdate, replicas: Mapping[int, node_pb2.ReplicaReport]
) -> Iterator[tuple[int, tuple[str, ...]]]:
    """Yield each partition that has lost its majority, with the nodes that answer and hold its items.

    The replicas' own membership says who votes: the catalog also lists replicas that have not joined yet. During a
    change of membership, both the new and the old voters need a majority.
    """
    names = {node.node: node.name for node in catalog.nodes}
    for record in (each for each in catalog.partitions if each.state != common_pb2.PartitionRecord.DROPPED):
        answering = {place.node: replicas[place.replica] for place in record.replicas if place.replica in replicas}
        newest = max(answering.values(), key=lambda each: each.membership_version, default=node_pb2.ReplicaReport())
        groups = (newest.voters or [place.replica for place in record.replicas], newest.old_voters)
        if any(2 * sum(voter in replicas for voter in voters) <= len(voters) for voters in groups if voters):
            holders = (names.get(node, str(node)) for node, replica in answering.items() if _has_items(replica))
            yield record.partition, tuple(holders)


def partitions(
    catalog: common_pb2.CatalogUpdate,
    reports: Collection[node_pb2.Report],
    state: int = common_pb2.PartitionRecord.ACTIVE,
) -> tuple[PartitionStatus, ...]:
    """Return the status of the partitions that have this `state` in the catalog, ordered by table and range."""
    reported = {report.node.node: {replica.replica: replica for replica in report.replicas} for report in reports}
    hung = {report.node.node for report in reports if report.impairment.hung_s}  # nodes whose disk does not answer
    names = {record.table: record.name for record in catalog.tables}
    tables = {record.table: shown_name(record, names) for record in catalog.tables}
    nodes = {record.node: record for record in catalog.nodes}
    found = [
        _partition(record, tables.get(record.table, ""), nodes, reported, hung)
        for record in catalog.partitions
        if record.state == state
    ]
    # Internal tables have no name. They come last, because scripts take the first partition for one of their own.
    return tuple(sorted(found, key=lambda each: (not each.table, each.table, each.keys[0], each.partition)))


def _partition(
    record: common_pb2.PartitionRecord, table: str, nodes: dict[int, Any], reported: dict[int, Any], hung: set[int]
) -> PartitionStatus:
    """Return one partition's status. `reported` has the replicas' reports, by node id and replica id."""
    leader = None
    epoch = 0
    replicas = []
    zones = {place.node: nodes.get(place.node, place).zone for place in record.replicas}  # a replica's own may be old
    for place in record.replicas:
        name = nodes[place.node].name if place.node in nodes else str(place.node)
        replica = reported.get(place.node, {}).get(place.replica)
        if replica is None:
            replicas.append(ReplicaStatus(name, zones[place.node], "unknown", None, None))
            continue
        role = "log" if place.log_only else replica.role
        replicas.append(ReplicaStatus(name, zones[place.node], role, replica.position, replica.applied))
        if replica.epoch > epoch:  # a leader of an older epoch does not know yet that it was deposed
            leader = None
            epoch = replica.epoch
        if replica.epoch == epoch and replica.role == "leader":
            leader = name
    partition = partition_from_wire(record)
    answering = filter(None, (reported.get(place.node, {}).get(place.replica) for place in record.replicas))
    newest = max(filter(_has_items, answering), key=lambda each: each.applied, default=None)
    counts = None if partition.children else newest  # after a split, the children count the items
    return PartitionStatus(
        table,
        record.partition,
        (record.low.hex(), record.high.hex()),
        epoch,
        leader,
        tuple(replicas),
        _state(record, reported, hung, zones),
        keys=(partition.low.hex(), None if partition.high == AFTER_ALL_KEYS else partition.high.hex()),
        items=counts.items if counts else None,
        size_bytes=counts.size if counts else None,
        parent=partition.parent or None,
        children=partition.children,
        splitting=partition.split is not None,
    )


def _state(record: common_pb2.PartitionRecord, reported: dict[int, Any], hung: set[int], zones: dict[int, str]) -> str:
    """Return "ok", "rebuilding" or "degraded", as `PartitionStatus` defines them."""
    wanted = [place for place in record.replicas if place.replica not in record.leaving]
    replicas = (None if place.log_only else reported.get(place.node, {}).get(place.replica) for place in wanted)
    are_all_working = all(replica is not None and not replica.trouble for replica in replicas)
    are_all_working = are_all_working and hung.isdisjoint(place.node for place in wanted)
    # `record.change` is set while replicas join or leave. If a log-only replica merely stands in for one that is
    # leaving, no items are being copied, so the partition counts as degraded.
    stands_in = record.leaving and any(place.log_only for place in wanted)
    if record.change and not stands_in:
        return "rebuilding"
    has_enough_zones = len({zones[place.node] for place in wanted}) == max(len(wanted), REPLICAS)
    return "ok" if are_all_working and has_enough_zones else "degraded"
