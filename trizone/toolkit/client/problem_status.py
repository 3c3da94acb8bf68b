"""Finds the processes that have stopped and the replicas that do not work, for the status. No I/O."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec

from trizone.cluster.catalog.splits import DELETED_MARK
from trizone.cluster.replica_problems import REMEDIES, ReplicaProblem, error_detail
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2
from trizone.dynamo.table import decode_table
from trizone.toolkit.local.data_directory import ProcessRecord


class NodeProblem(msgspec.Struct, frozen=True):
    """A process that has stopped, or some of a node's replicas that do not work for the same reason."""

    node: str
    state: str
    partitions: tuple[int, ...]
    detail: str
    remedy: str
    table: str | None = None
    work: str | None = None
    position: int | None = None
    """With `table` and `work`: where a replica has met an unforeseen error."""


def node_problems(
    reports: Iterable[node_pb2.Report], members: Iterable[admin_pb2.StatusReply], silent: Sequence[ProcessRecord]
) -> Iterator[NodeProblem]:
    """Yield the silent processes whose failure auto-admin knows, and then each node's replicas that do not work."""
    failures = {name: failure for member in members for name, failure in member.node_failures.items()}
    for each in silent:
        if failure := failures.get(each.name if each.role == "storagenode" else each.address):
            yield NodeProblem(each.name, "stopped", (), "", failure)
    for report in sorted(reports, key=lambda report: report.node.name):
        by_problem = defaultdict(list)
        for replica in report.replicas:
            is_listed = replica.errors and replica.trouble in (ReplicaProblem.HALTED, ReplicaProblem.FAILING)
            if replica.trouble and not is_listed:
                by_problem[replica.trouble, replica.trouble_detail].append(replica)
        for (problem, detail), replicas in by_problem.items():
            ids = tuple(sorted(replica.partition for replica in replicas))
            shown = detail or (_replay_progress(replicas) if problem == ReplicaProblem.REPLAYING else "")
            yield NodeProblem(report.node.name, problem, ids, shown, REMEDIES.get(problem, ""))


def replica_errors(catalog: common_pb2.CatalogUpdate, reports: Iterable[node_pb2.Report]) -> Iterator[NodeProblem]:
    """Yield each unforeseen error of a replica, with its table and position."""
    for report in sorted(reports, key=lambda report: report.node.name):
        for replica in report.replicas:
            for each in replica.errors:
                table = _table_of(catalog, replica.partition)
                state = (ReplicaProblem.HALTED if each.halts else ReplicaProblem.FAILING).value
                detail = f"{error_detail(each.work, each.position, each.type)} of table {table}"
                ids = (replica.partition,)
                yield NodeProblem(
                    report.node.name, state, ids, detail, REMEDIES[state], table, each.work, each.position
                )


def _table_of(catalog: common_pb2.CatalogUpdate, partition: int) -> str:
    """Return the name of a partition's table, or an internal table's purpose in brackets."""
    table = next((record.table for record in catalog.partitions if record.partition == partition), 0)
    names = {record.table: record.name for record in catalog.tables}
    for record in catalog.tables:
        if record.table == table:
            return shown_name(record, names) or f"({decode_table(record.definition).internal or 'deleted'})"
    return "(unknown)"


def _replay_progress(replicas: Iterable[node_pb2.ReplicaReport]) -> str:
    left = sum(max(replica.position - replica.applied, 0) for replica in replicas)
    return f"{left:,} log {'entry' if left == 1 else 'entries'} left to apply"


def shown_name(record: common_pb2.TableRecord, names: Mapping[int, str]) -> str:
    """Return a table's name for display. The table that holds a global index's rows is shown as TABLE/INDEX."""
    if record.name:
        return record.name
    table = decode_table(record.definition)
    if table.deleted_name:
        return table.deleted_name + DELETED_MARK
    base = names.get(table.index_of)
    return f"{base}/{table.index_name}" if base else ""
