"""Finds the impaired nodes and broken links in the storage nodes' reports, and describes them. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from trizone.cluster.impairments import REMEDIES, Impairment
from trizone.cluster.wire import node_pb2

LINKS_NAMED: Final = 10
LINK_REMEDY: Final = "Check the firewall, the routes and the name resolution between the two."


@dataclass(frozen=True)
class ImpairedNode:
    """A node that runs, but is spared. With `probation_seconds`, it is well again and returns after that time."""

    node: str
    reason: str
    detail: str
    probation_seconds: int
    remedy: str


@dataclass(frozen=True)
class BrokenLink:
    """The process `source` does not reach the running storage node `target`. Requests go through the node `relay`."""

    source: str
    target: str
    relay: str | None
    remedy: str = LINK_REMEDY


def impaired_nodes(reports: Iterable[node_pb2.Report]) -> tuple[ImpairedNode, ...]:
    """Return the impaired nodes, ordered by name. An older node reports only a shortage of space."""
    found = []
    for report in sorted(reports, key=lambda report: report.node.name):
        state = report.impairment
        if reason := state.reason or (Impairment.NO_SPACE.value if report.short_of_space else ""):
            remedy = REMEDIES.get(reason, "")
            found.append(ImpairedNode(report.node.name, reason, state.detail, state.probation_s, remedy))
    return tuple(found)


def broken_links(reports: Collection[node_pb2.Report], names: Mapping[int, str]) -> tuple[BrokenLink, ...]:
    """Return each link once. A node that neither reports nor is reached by a relay is down, and its links are not."""
    running = {report.node.node for report in reports}
    relays: dict[tuple[str, str], str | None] = {}
    for report in reports:
        for link in report.broken_links:
            ends = link.source, names.get(link.node, str(link.node))
            if link.is_relayed:
                relays[ends] = report.node.name
            elif link.node in running:
                relays.setdefault(ends, None)
    return tuple(BrokenLink(source, target, relays[source, target]) for source, target in sorted(relays))


def describe_sickness(nodes: Sequence[ImpairedNode], links: Sequence[BrokenLink]) -> Iterator[tuple[str, str]]:
    """Yield what is wrong, and what to do about it."""
    for each in nodes:
        if each.probation_seconds:
            finding = f"{each.node} was impaired ({each.reason}), and is on probation."
            yield finding, f"It returns by itself in {each.probation_seconds:,} s, unless it falls sick again."
        else:
            yield f"{each.node} is impaired ({each.reason}){each.detail and f': {each.detail}'}.", each.remedy
    for link in links[:LINKS_NAMED]:
        way = f" Its requests go through {link.relay}." if link.relay else ""
        yield f"{link.source} does not reach {link.target}, which is running.{way}", link.remedy
    if others := links[LINKS_NAMED:]:
        yield f"{len(others):,} more links are broken.", "trizone status --json lists them all."
