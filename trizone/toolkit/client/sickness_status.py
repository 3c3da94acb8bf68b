"""Finds the impaired nodes and broken links in the storage nodes' reports, and describes them. No I/O.

An *impaired* node runs and votes, but gets no leaders, reads or new replicas while other nodes can take them. A *slow*
node keeps its work, because other zones are slow too. `trizone status` shows both.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from types import MappingProxyType
from typing import Final

import msgspec

from trizone.cluster.impairments import REMEDIES, SHORTAGE_REMEDIES, Impairment, Shortage
from trizone.cluster.net.link_quality import LinkFault
from trizone.cluster.timekeeping.reporting import process_name
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2

NAMED_MAX: Final = 10
SLOW_REMEDY: Final = "It keeps its work, because other zones are slow too. Check what they share."
LINK_REMEDY: Final = "Check the firewall, the routes and the name resolution between the two."
FAULT_REMEDY: Final = "Check the MTU, the bandwidth and the packet loss between the two."
_FAULT_TEXTS: Final[dict[str, str]] = {
    LinkFault.SILENT: "{source} does not reach {target}, which is running.",
    LinkFault.NARROW: "The link from {source} to {target} passes small messages, but large ones are lost or crawl.",
    LinkFault.LOSSY: "The connections from {source} to {target} keep breaking.",
}
REFUSED_REMEDY: Final = "Some processes refuse each other, which can cause this. Look at that first."


class ImpairedNode(msgspec.Struct, frozen=True):
    """An impaired node. With `probation_seconds`, it has recovered and gets work again after that time."""

    node: str
    reason: str
    detail: str
    probation_seconds: int
    remedy: str


class NodeShortage(msgspec.Struct, frozen=True):
    """A node that is limited by its `memory` or its `cpu`."""

    node: str
    resource: str
    detail: str
    remedy: str


class BrokenLink(msgspec.Struct, frozen=True):
    """The process `source` has no usable link to the running process `target`. Requests go through the node `relay`.

    `fault` is "silent" for a link that passes nothing, and otherwise "narrow" or "lossy".
    """

    source: str
    target: str
    relay: str | None
    remedy: str = LINK_REMEDY
    fault: str = LinkFault.SILENT.value


def impaired_nodes(reports: Iterable[node_pb2.Report]) -> tuple[ImpairedNode, ...]:
    """Return the impaired nodes, ordered by name. A shortage of space counts before it is judged."""
    found = []
    for report in sorted(reports, key=lambda report: report.node.name):
        state = report.impairment
        reason = state.reason
        if not reason and report.short_of_space:
            reason = Impairment.NO_SPACE.value
        if reason:
            remedy = REMEDIES.get(reason, "")
            found.append(ImpairedNode(report.node.name, reason, state.detail, state.probation_s, remedy))
    return tuple(found)


def slow_nodes(reports: Iterable[node_pb2.Report]) -> dict[str, str]:
    """Return the measurement of each node that is slow and keeps its work, by name."""
    return dict(sorted((each.node.name, each.impairment.symptom) for each in reports if each.impairment.symptom))


def shortages(reports: Iterable[node_pb2.Report]) -> tuple[NodeShortage, ...]:
    """Return the nodes that are short of memory or CPU, ordered by name."""
    states = {each.node.name: each.impairment for each in reports if each.impairment.shortage}
    return tuple(
        NodeShortage(name, state.shortage, state.shortage_detail, SHORTAGE_REMEDIES.get(state.shortage, ""))
        for name, state in sorted(states.items())
    )


def broken_links(
    reports: Collection[node_pb2.Report],
    names: Mapping[int, str],
    routers: Iterable[common_pb2.RouterRecord],
    members: Mapping[str, admin_pb2.StatusReply] = MappingProxyType({}),
) -> tuple[BrokenLink, ...]:
    """Return each broken link once. `names` has the nodes' names by id, and `members` auto-admin's by address.

    A process that neither reports nor is reached through a relay is down, so the links to it are left out. So are the
    narrow and lossy links of an impaired node, which has a finding of its own.
    """
    running = {report.node.node for report in reports}
    impaired = {report.node.name for report in reports if report.impairment.reason}
    found: dict[tuple[str, str], BrokenLink] = {}

    def add(source: str, target: str, fault: str, relay: str | None = None) -> None:
        is_silent = fault in ("", LinkFault.SILENT)
        if relay or ((source, target) not in found and (is_silent or impaired.isdisjoint((source, target)))):
            remedy = LINK_REMEDY if is_silent else FAULT_REMEDY
            found[source, target] = BrokenLink(source, target, relay, remedy, fault or LinkFault.SILENT.value)

    for router in routers:
        if router.is_isolated:  # no storage node answers it, so all its links are broken
            address = router.advertised or router.address
            for report in reports:
                add(process_name(router.name, address) if address else router.name, report.node.name, "")
    told = [(report.node.name, link) for report in reports for link in report.broken_links]
    told += [("", link) for member in members.values() for link in member.broken_links]
    for reporter, link in told:
        if link.is_relayed:  # the reporting node passes the source's requests on
            add(link.source, names.get(link.node, str(link.node)), link.fault, reporter)
        elif link.node in running:
            add(link.source, names.get(link.node, str(link.node)), link.fault)
        elif link.auto_admin and (link.fault != LinkFault.SILENT or _leads(members.get(link.auto_admin))):
            add(link.source, f"auto-admin at {link.auto_admin}", link.fault)
        elif link.target:
            add(link.source, link.target, link.fault)
    return tuple(found[ends] for ends in sorted(found))


def _leads(member: admin_pb2.StatusReply | None) -> bool:
    return member is not None and member.member.serving


def describe_impairments(
    nodes: Sequence[ImpairedNode],
    slow: Mapping[str, str],
    links: Sequence[BrokenLink],
    short: Sequence[NodeShortage] = (),
) -> Iterator[tuple[str, str, str]]:
    """Yield the process that is concerned, what is wrong, and what to do about it."""
    for each in nodes:
        if each.probation_seconds:
            finding = f"{each.node} was impaired ({each.reason}), and is on probation."
            remedy = f"It returns by itself in {each.probation_seconds:,} s, unless it is slower than its peers."
            yield each.node, finding, remedy
        else:
            detail = f": {each.detail}" if each.detail else ""
            yield each.node, f"{each.node} is impaired ({each.reason}){detail}.", each.remedy
    for name, symptom in islice(slow.items(), NAMED_MAX):
        yield name, f"{name} is slow: {symptom}.", SLOW_REMEDY
    for node in short[:NAMED_MAX]:
        resource = "CPU" if node.resource == Shortage.CPU else node.resource
        yield node.node, f"{node.node} is short of {resource}: {node.detail}.", node.remedy
    for link in links[:NAMED_MAX]:
        way = f" Its requests go through {link.relay}." if link.relay else ""
        text = _FAULT_TEXTS.get(link.fault, _FAULT_TEXTS[LinkFault.SILENT])
        yield link.source, text.format(source=link.source, target=link.target) + way, link.remedy
    if others := links[NAMED_MAX:]:
        yield "links", f"{len(others):,} more links are broken.", "trizone status --json lists them all."
