"""Finds the processes that wait for their last partner in commits, and explains each wait. No I/O.

`trizone/replication/partners.py` has the rule. The status and `trizone cluster accept-loss` both show these waits.
"""

from collections import defaultdict
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from typing import Final, Literal

import msgspec

from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.clients.accepted_loss import COMMAND
from trizone.cluster.wire import admin_pb2, node_pb2
from trizone.toolkit.local.data_directory import ProcessRecord
from trizone.toolkit.terminal.text import counted

type WaitState = Literal["absent", "no majority", "running"]
NAMES_SHOWN: Final = 8


class PartnerWait(msgspec.Struct, frozen=True):
    """A storage node or member of auto-admin that waits without a time limit. `awaited` names those that it waits for.

    With the `state` "absent" they do not answer, and the others could go on without them. With "no majority" too few
    others run for that. With "running" they all answer, so nothing needs to be given up.
    """

    process: str
    role: Literal["storagenode", "autoadmin"]
    address: str
    state: WaitState
    awaited: tuple[str, ...]
    tables: tuple[str, ...] = ()
    partitions: tuple[int, ...] = ()
    awaited_nodes: tuple[int, ...] = ()
    awaited_members: tuple[str, ...] = ()
    """With `awaited_nodes`: the addresses or ids as the process has reported them, including any that answer."""


def node_waits(
    reports: Mapping[int, node_pb2.Report],
    node_names: Mapping[int, str],
    tables: Mapping[int, str],
    without_majority: Container[int],
) -> Iterator[PartnerWait]:
    """Yield each node's waits. `tables` has the name of each partition's table, which is empty for an internal one."""
    for report in sorted(reports.values(), key=lambda report: report.node.name):
        groups = defaultdict(list)
        for replica in report.replicas:
            if replica.awaited_nodes and replica.partition in tables:
                has_majority = replica.partition not in without_majority
                groups[tuple(replica.awaited_nodes), has_majority].append(replica.partition)
        for (nodes, has_majority), partitions in groups.items():
            absent = [node for node in nodes if node not in reports]
            names = sorted({tables[partition] for partition in partitions}, key=lambda name: (not name, name))
            yield PartnerWait(
                report.node.name,
                "storagenode",
                report.node.address,
                _state(absent, has_majority=has_majority),
                tuple(sorted(node_names.get(node, str(node)) for node in absent or nodes)),
                tables=tuple(name or INTERNAL_NAME for name in names),
                partitions=tuple(sorted(partitions)),
                awaited_nodes=nodes,
            )


def member_waits(
    admins: Sequence[ProcessRecord], members: Mapping[str, admin_pb2.StatusReply]
) -> Iterator[PartnerWait]:
    """Yield the waits of auto-admin's members. `members` has their replies by address, which are empty if missing."""
    names = {each.address: each.name for each in admins}
    running = {address: reply.member for address, reply in members.items() if reply.member.role}
    present = {member.replica for member in running.values()}
    for address, member in running.items():
        if member.awaited_members:
            absent = [each for each in member.awaited_members if each not in running]
            yield PartnerWait(
                names.get(address, address),
                "autoadmin",
                address,
                _state(absent, has_majority=2 * len(present.intersection(member.voters)) > len(member.voters)),
                tuple(sorted(names.get(each, each) for each in absent or member.awaited_members)),
                awaited_members=tuple(member.awaited_members),
            )


def _state(absent: Collection[object], *, has_majority: bool) -> WaitState:
    if not absent:
        return "running"
    return "absent" if has_majority else "no majority"


def grouped(waits: Iterable[PartnerWait]) -> list[list[PartnerWait]]:
    """Return the waits in groups that wait for the same processes, in the same state."""
    groups = defaultdict(list)
    for each in waits:
        groups[each.role, each.awaited, each.state].append(each)
    return list(groups.values())


def describe_wait(group: Sequence[PartnerWait]) -> str:
    """Say who in one of the `grouped` waits for whom, and what is at risk."""
    first, waiting = group[0], list(dict.fromkeys(each.process for each in group))
    who = f"{listed(waiting)} {'waits' if len(waiting) == 1 else 'wait'} for {listed(first.awaited)}"
    if first.role == "autoadmin":
        return f"Auto-admin {who}, which may alone have acknowledged changes of tables and users."
    tables = list(dict.fromkeys(table for each in group for table in each.tables))
    partitions = counted(len({partition for each in group for partition in each.partitions}), "partition")
    return f"{who}, which may alone have acknowledged writes to {listed(tables)} ({partitions})."


def remedy_for(wait: PartnerWait) -> str:
    """Say how the wait ends. Only where that would let the others serve, name the command that accepts the loss."""
    awaited = listed(wait.awaited)
    if wait.state == "running":
        return f"There is an answer from {awaited}. If the wait lasts, check the network between them, and their logs."
    start = f"Start {awaited}, which ends the wait with no loss."
    if wait.state == "no majority":
        return f"{start} Going on without it needs two zones, so start the third first."
    return f"{start} If that is impossible, `{COMMAND}` accepts the loss."


def listed(names: Sequence[str]) -> str:
    """Return the first names, and the number of the others."""
    rest = f" and {len(names) - NAMES_SHOWN:,} more" if len(names) > NAMES_SHOWN else ""
    return ", ".join(names[:NAMES_SHOWN]) + rest
