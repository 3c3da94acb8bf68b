"""Prints the output of `trizone status`, `tables` and `node list`: columns for people, JSON for programs.

A *sealed* partition has split, and its children have taken over its keys.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

import msgspec

from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.disk_use import NodeDiskUse
from trizone.toolkit.client.disk_status import node_rows, table_rows
from trizone.toolkit.client.findings import (
    AMBIGUOUS_POLICIES,
    ARCHIVE,
    ENCRYPTION,
    HOT_PARTITIONS,
    UNENFORCED_POLICIES,
    StatusFinding,
    abridged,
    findings_of,
)
from trizone.toolkit.client.move_status import describe_moves
from trizone.toolkit.client.status_model import (
    PartitionStatus,
    ReplicaStatus,
    Status,
    TableStatus,
    health_of,
)
from trizone.toolkit.client.window_status import describe_windows
from trizone.toolkit.client.work_status import WORK_NAMED, describe_work
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.tables import GREEN, RED, YELLOW, Styled, print_table, print_wrapped
from trizone.toolkit.terminal.text import counted, printable

if TYPE_CHECKING:
    from trizone.cluster.clients.commands import NodeStatus

COLOURS = {
    **dict.fromkeys(("ok", "up", "live", "leader", "follower"), GREEN),
    **dict.fromkeys(("rebuilding", "draining", "candidate", "learner", "impaired"), YELLOW),
}
WORST_FIRST = ("no majority", "no leader", "degraded", "rebuilding", "ok")
HASH_DIGITS = 8
_OPTIONAL_JSON_FIELDS = (
    "recovery",
    "partner_waits",
    "problems",
    "impaired",
    "slow_nodes",
    "shortages",
    "crowded_nodes",
    "broken_links",
    "fork",
    "refusals",
    "catalog_problems",
    "node_warnings",
    "region_links",
    "clocks",
    "expiring_certificates",
    "unevaluable_denies",
    "unmatched_denies",
    "ambiguous_policies",
    "archive",
    "scheduled_backup",
    "partial_backup",
    "backup_quota",
    "upgrade_held",
    "encryption",
    "sealed_partitions",
    "moves",
    "work",
    "no_prefetch",
    "failing_requests",
    "absent_processes",
    "faults",
)
"""The fields of `Status` that the JSON output omits when they are empty."""


def show(status: Status, *, as_json: bool, details: bool = False, names_options: bool = True) -> None:
    """Print one line for each process and each table or, with `details`, each partition.

    With `names_options` the short form mentions the options of `trizone status` that show more.
    """
    if as_json:
        print_json(_json_content(status))
        return
    fork = f", fork {printable(status.fork)}" if status.fork else ""
    print(f"region {status.region}{fork}" + (f", endpoint {status.endpoint}" if status.endpoint else ""), end="\n\n")
    columns: Sequence[str] = ("process", "role", "state", "zone", "pid", "address", "metrics")
    print_table(columns, _processes(status), optional=("metrics", "role"))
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
        if names_options:
            print("\n--details shows every partition and replica, --table NAME those of one table.")
    if details and status.disk_use:
        _show_disk_use(status.disk_use)
    findings, sections = list(abridged(findings_of(status))), _sections(status)
    for finding in findings:
        if not _is_in_section(finding, sections):
            _print_paragraph(finding.lines[:1], finding.lines[1:])
    if status.moves:
        lines = describe_moves(status.moves, details=details)
        _print_paragraph(lines)
    if status.work:
        lines = describe_work(status.work, len(status.work) if details else WORK_NAMED)
        _print_paragraph(["running:"], lines)
    for subject, (heading, is_always_shown) in sections.items():
        own = [each.line for each in findings if each.subject == subject and _is_in_section(each, sections)]
        if own or is_always_shown:
            _print_paragraph(heading, own)


def _json_content(status: Status) -> dict[str, object]:
    content = {name: getattr(status, name) for name in ("endpoint", "processes", "partitions", "auto_admins")}
    for name in _OPTIONAL_JSON_FIELDS:
        if value := getattr(status, name):
            content[name] = value
    if status.disk_use:
        content["processes"] = _with_disk_use(status)
    return content


def _print_paragraph(lines: Iterable[str], indented: Iterable[str] = ()) -> None:
    """Print an empty line, and then these lines."""
    print()
    for line in lines:
        print_wrapped(line)
    for line in indented:
        print_wrapped(line, "  ")


def _with_disk_use(status: Status) -> list[dict[str, object]]:
    """Return the processes for the JSON output, in which each storage node has its `disk_use`."""
    uses = {each.node: {"disk_use": each} for each in status.disk_use}
    return [msgspec.to_builtins(each) | uses.get(each.name, {}) for each in status.processes]


def _show_disk_use(nodes: Sequence[NodeDiskUse]) -> None:
    """Print the bytes on disk of each node, and of each table on each node."""
    for names, (figures, rows) in ((("disk of",), node_rows(nodes)), (("table", "on disk of"), table_rows(nodes))):
        if rows:
            print()
            print_table((*names, *figures), rows)


def _sections(status: Status) -> dict[str, tuple[Sequence[str], bool]]:
    """Return, by the subject of its findings, the first lines of each section, and whether it is shown without any."""
    return {
        HOT_PARTITIONS: (["hot partitions:"], False),
        ARCHIVE: (_describe_archive(status), status.archive is not None),
        ENCRYPTION: (_describe_encryption(status), status.encryption is not None),
        UNENFORCED_POLICIES: (["policies that are not enforced as they are written:"], False),
        AMBIGUOUS_POLICIES: (["policies whose meaning has changed:"], False),
    }


def _is_in_section(finding: StatusFinding, sections: Container[str]) -> bool:
    """Return whether a section shows the finding. One with a state is about a table or node that has such a name."""
    return finding.subject in sections and not finding.state


def _describe_encryption(status: Status) -> list[str]:
    if (found := status.encryption) is None:
        return []
    if not found.has_begun:
        return ["encryption: no table is encrypted"]
    notes = [f"plain data is left on {', '.join(found.plain_nodes)}"] if found.plain_nodes else []
    if found.readable_keys:
        notes.append(f"the keys of items are readable on {', '.join(found.readable_keys)}")
    if found.plain_in_archive:
        notes.append(f"plain data is left in the archive, of {', '.join(found.plain_in_archive)}")
    if found.silent_nodes:
        notes.append(f"no answer from {', '.join(found.silent_nodes)}")
    return [f"encryption: {'; '.join(notes) or 'no plain copy is left on the storage nodes'}"]


def _describe_archive(status: Status) -> list[str]:
    if (archive := status.archive) is None:
        return []
    lag = f", follows {counted(archive.tables, 'table')}, {archive.lag_seconds} s behind" if archive.tables else ""
    lines = [f"archive {archive.location or 'not set'}: {archive.size_bytes / 1e6:,.1f} MB{lag}"]
    if archive.forked_from:
        lines.append(f"  history {archive.history}, forked from {archive.forked_from}")
    return lines + [f"  {line}" for line in describe_windows(archive.broken_windows)]


def _contents(each: PartitionStatus) -> Sequence[object]:
    """Return a partition's row of ranges and sizes. A plus marks a bound inside an item collection."""
    # A row key begins with the partition key's hash, so a longer bound includes a sort key.
    low, high = (
        hash_[:HASH_DIGITS] + ("+" if len(key or "") > len(hash_) else "")
        for hash_, key in zip(each.range, each.keys, strict=True)
    )
    children = "splitting" if each.splitting else ", ".join(map(str, each.children))
    return (
        each.partition,
        f"{low}..{high}",
        each.items,
        each.size_bytes,
        each.read_units,
        each.write_units,
        each.parent,
        children,
    )


def _state(state: str, remark: str = "") -> Styled:
    """Return the state in its colour. States that `COLOURS` does not list are red."""
    return Styled(state + remark, COLOURS.get(state, RED))


def _processes(status: Status) -> Iterator[Sequence[object]]:
    """Yield a row for each process."""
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
        links = [f"link to {link.region} {link.state}" for link in status.region_links if link.table == name]
        note = "; ".join(filter(None, (_note(partitions, status), *links)))
        yield name or INTERNAL_NAME, _state("degraded" if links and worst == "ok" else worst), len(active), led, note


def _note(partitions: Sequence[PartitionStatus], status: Status) -> str:
    """Name the nodes that an operator has to look at."""
    # For each partition that has lost its majority: the nodes that answer and hold its items, or () if none does.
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
        shown = len(columns)
        if all(table.encryption == "off" for table in tables):
            shown -= 1  # omit the last column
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
