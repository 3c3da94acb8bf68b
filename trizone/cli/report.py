"""Prints a cluster's status, tables and nodes: aligned columns for people, JSON for programs."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

import msgspec

from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.clients.commands import NodeStatus
from trizone.toolkit.client.clock_status import describe_clocks
from trizone.toolkit.client.sickness_status import describe_sickness
from trizone.toolkit.client.status_model import PartitionStatus, ReplicaStatus, Status, TableStatus, health_of
from trizone.toolkit.terminal.text import GREEN, RED, YELLOW, Styled, counted, print_table, printable

COLOURS = {
    **dict.fromkeys(("ok", "up", "live", "leader", "follower"), GREEN),
    **dict.fromkeys(("rebuilding", "draining", "candidate", "learner", "impaired"), YELLOW),
}
WORST_FIRST = ("no majority", "no leader", "degraded", "rebuilding", "ok")
HASH_DIGITS = 8
PARTITIONS_NAMED = 5


def show(status: Status, *, as_json: bool, details: bool = False) -> None:
    """Print one line for each process and each table or, with `details`, each partition."""
    if as_json:
        content = {name: getattr(status, name) for name in ("endpoint", "processes", "partitions", "auto_admins")}
        content |= {"problems": status.problems} if status.problems else {}
        content |= {"impaired": status.impaired} if status.impaired else {}
        content |= {"slow_nodes": status.slow_nodes} if status.slow_nodes else {}
        content |= {"broken_links": status.broken_links} if status.broken_links else {}
        content |= {"clocks": status.clocks} if status.clocks else {}
        content |= {"unevaluable_denies": status.unevaluable_denies} if status.unevaluable_denies else {}
        content |= {"unmatched_denies": status.unmatched_denies} if status.unmatched_denies else {}
        content |= {"archive": status.archive} if status.archive else {}
        content |= {"encryption": status.encryption} if status.encryption else {}
        print_json(content | ({"sealed_partitions": status.sealed_partitions} if status.sealed_partitions else {}))
        return
    print(f"region {status.region}" + (f", endpoint {status.endpoint}" if status.endpoint else ""), end="\n\n")
    print_table(("process", "role", "state", "zone", "pid", "address", "metrics"), _processes(status))
    print()
    if details:
        members = ((m.name, _state(m.role), m.epoch, m.position, m.applied) for m in status.auto_admins)
        print_table(("auto-admin", "role", "epoch", "position", "applied"), members)
        print()
    if not status.partitions:
        print("no tables yet" if status.has_catalog else "The tables are unknown: no process has sent the catalog.")
    elif details:
        columns = ("table", "partition", "from hash", "epoch", "leader", "state", "replicas (position/applied)")
        every = (*status.partitions, *status.sealed_partitions)
        print_table(columns, (_partition(partition, status) for partition in every))
        print()
        print_table(
            ("partition", "range", "items", "bytes", "reads/s", "writes/s", "parent", "children"), map(_contents, every)
        )
    else:
        print_table(("table", "state", "partitions", "with leader", "note"), _table_health(status))
        print("\n--details shows every partition and replica, --table NAME those of one table.")
    for finding, remedy in describe_sickness(status.impaired, status.slow_nodes, status.broken_links):
        print(f"\n{printable(finding)}\n  {printable(remedy)}")
    _show_problems(status)
    for line in describe_clocks(status.clocks):
        print(f"\n{printable(line)}")
    _show_hot(status)
    _show_archive(status)
    _show_encryption(status)
    if denies := (*status.unevaluable_denies, *status.unmatched_denies):
        print("\npolicies that are not enforced as they are written:")
        print("\n".join(f"  {printable(line)}" for line in denies))


def _show_problems(status: Status) -> None:
    for each in status.problems:
        ids = ", ".join(map(str, each.partitions[:PARTITIONS_NAMED])) + ", …" * (
            len(each.partitions) > PARTITIONS_NAMED
        )
        where = f" in {counted(len(each.partitions), 'partition')} ({ids})" if ids else ""
        print(f"\n{printable(each.node)} is {each.state}{where}{printable(each.detail and f': {each.detail}')}")
        print(f"  {printable(each.remedy)}")


def _show_encryption(status: Status) -> None:
    if (found := status.encryption) is None:
        return
    notes = [f"plain data is left on {', '.join(found.plain_nodes)}"] if found.plain_nodes else []
    if found.plain_in_archive:
        notes.append(f"plain data is left in the archive, of {printable(', '.join(found.plain_in_archive))}")
    notes += [f"no answer from {', '.join(found.silent_nodes)}"] if found.silent_nodes else []
    print(f"\nencryption: {'; '.join(notes) or 'no plain copy is left on the storage nodes'}")
    for line in (*(f"{name} is locked: {why}" for name, why in found.locked.items()), *filter(None, [found.problem])):
        print(f"  {printable(line)}")


def _show_archive(status: Status) -> None:
    if (archive := status.archive) is not None:
        lag = f", follows {counted(archive.tables, 'table')}, {archive.lag_seconds} s behind" if archive.tables else ""
        print(f"\narchive {printable(archive.location) or 'not set'}: {archive.size_bytes / 1e6:,.1f} MB{lag}")
        if archive.forked_from:
            print(printable(f"  history {archive.history}, forked from {archive.forked_from}"))
        for problem in archive.problems:
            print(f"  {printable(problem)}")


def _show_hot(status: Status) -> None:
    hot = [partition for partition in status.partitions if partition.unsplittable]
    for each in hot:
        print(f"Partition {each.partition} of {each.table} is hot and does not split: {each.unsplittable}.")
    if hot:
        print("trizone table hot NAME shows a table's hottest keys.")


def _contents(each: PartitionStatus) -> Sequence[object]:
    """Return a partition's row of ranges and sizes. A plus marks a bound inside an item collection."""
    low, high = (
        hash_[:HASH_DIGITS] + ("+" if len(key or "") > len(hash_) else "")
        for hash_, key in zip(each.range, each.keys, strict=True)
    )
    children = "splitting" if each.splitting else ", ".join(map(str, each.children))
    load = each.read_units, each.write_units
    return each.partition, f"{low}..{high}", each.items, each.size_bytes, *load, each.parent, children


def print_json(content: object) -> None:
    """Print indented JSON."""
    print(msgspec.json.format(msgspec.json.encode(content)).decode())


def _state(state: str, remark: str = "") -> Styled:
    return Styled(state + remark, COLOURS.get(state, RED))


def _processes(status: Status) -> Iterator[Sequence[object]]:
    roles = {member.name: member.role for member in status.auto_admins}
    impaired = {each.node for each in status.impaired}
    for process in status.processes:
        if not process.pid:
            state = "down"
        elif process.address in status.silent:
            state = "silent"
        elif process.role == "storagenode" and process.name in impaired:
            state = "impaired"
        else:
            state = roles[process.name] if process.role == "autoadmin" else "up"
        yield process.name, process.role, _state(state), process.zone, process.pid, process.address, process.metrics


def _table_health(status: Status) -> Iterator[Sequence[object]]:
    """Yield a row for each table, counting its global indexes' partitions too. Sealed ones affect the state."""
    tables = defaultdict(list)
    for partition in (*status.partitions, *status.sealed_partitions):
        tables[partition.base_table].append(partition)
    for name, partitions in tables.items():
        worst = min((health_of(partition, status) for partition in partitions), key=WORST_FIRST.index)
        active = [partition for partition in partitions if not partition.children]
        led = sum(partition.leader is not None for partition in active)
        yield name or INTERNAL_NAME, _state(worst), len(active), led, _note(partitions, status)


def _note(partitions: Sequence[PartitionStatus], status: Status) -> str:
    """Name the nodes that an operator has to look at."""
    lost = [status.survivors[each.partition] for each in partitions if each.partition in status.survivors]
    survivors = Counter(node for nodes in lost for node in nodes)
    missing = {replica.node for each in partitions for replica in each.replicas if replica.position is None}
    notes = []
    if survivors:
        notes.append("survivors on " + ", ".join(f"{node} ({count})" for node, count in sorted(survivors.items())))
    if () in lost:
        notes.append(f"{lost.count(())} without a survivor")
    if missing:
        notes.append("missing on " + ", ".join(sorted(missing)))
    return "; ".join(notes)


def _partition(partition: PartitionStatus, status: Status) -> Sequence[object]:
    return (
        partition.table or INTERNAL_NAME,
        f"{partition.partition} (sealed)" if partition.children else partition.partition,
        partition.range[0][:HASH_DIGITS],
        partition.epoch,
        partition.leader or Styled("none", RED),
        _state(health_of(partition, status)),
        ", ".join(map(_replica, partition.replicas)),
    )


def _replica(replica: ReplicaStatus) -> str:
    if replica.position is None:
        return f"{replica.node} missing"
    role = "" if replica.role in ("leader", "follower") else f" ({replica.role})"
    return f"{replica.node} {replica.position}/{replica.applied}{role}"


def show_tables(tables: Sequence[TableStatus], *, as_json: bool) -> None:
    """Print one line for each table."""
    if as_json:
        print_json(tables)
    else:
        columns = ("table", "status", "key", "items", "bytes", "indexes", "encryption")
        shown = len(columns) - all(table.encryption == "off" for table in tables)
        print_table(columns[:shown], (_table(table)[:shown] for table in tables), if_empty="no tables yet")


def _table(table: TableStatus) -> Sequence[object]:
    key = ", ".join(f"{name} ({kind})" for name, kind in table.key.items())
    return table.name, table.status, key, table.items, table.size_bytes, ", ".join(table.indexes), table.encryption


def show_nodes(nodes: Sequence[NodeStatus]) -> None:
    """Print one line for each storage node."""
    print_table(("name", "zone", "state", "replicas", "leaders", "disk free", "id"), map(_node, nodes))


def _node(node: NodeStatus) -> Sequence[object]:
    state = _state(node.state, f" for {node.silent_seconds} s" if node.silent_seconds else "")
    replicas = f"{node.replicas} ({node.leaving} leaving)" if node.leaving else node.replicas
    free = None if node.disk_free is None else f"{node.disk_free >> 20} MiB"
    return node.name, node.zone, state, replicas, node.leaders, free, node.id
