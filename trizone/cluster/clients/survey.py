"""Asks auto-admin's members and all storage nodes for their state: the raw material of `trizone status`.

The command runs a survey itself, or has a router run it. Nodes report their own replicas, and their copies of the
catalog stand in while auto-admin has no leader, so a survey also works in an outage.
"""

import asyncio
from collections.abc import Callable, Collection, Iterable, Sequence

import msgspec

from trizone.cluster import disk_use
from trizone.cluster.catalog.convert import user_from_wire
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2, regions_pb2
from trizone.dynamo.access.condition_keys import may_have_conditions, unevaluable_denies
from trizone.dynamo.access.readings import ambiguous_policies, may_be_ambiguous

PATH = "/trizone/status"
"""Where a router serves a survey as JSON."""
REGIONS_PATH = "/trizone/regions"
"""Where a router serves a survey of its region's replicators."""
QUICK_PATH = "/trizone/status/quick"
"""The same as `PATH`, but a node has only `QUICK_TIMEOUT_S`, so that a frozen one does not delay a live view."""
DISK_PATH = "/trizone/status/disks"
"""The same as `PATH`, with the nodes' disk use."""
TIMEOUT_S = 2.0
QUICK_TIMEOUT_S = 0.3


class Survey(msgspec.Struct, frozen=True):
    """The answers of one region. They stay serialized, so that a router passes them on without work per partition."""

    region: str
    catalog: bytes
    """The newest CatalogUpdate that any process holds, without its users."""
    reports: list[bytes]
    """The Report of each node that answered."""
    members: dict[str, bytes | None]
    """By address, each auto-admin's StatusReply without catalog and reports; None if it did not answer."""
    unevaluable_denies: list[str] = []
    """A sentence for each policy of a user that has a Deny which Trizone cannot evaluate."""
    unmatched_denies: list[str] = []
    """A sentence for each policy with a Deny whose action, resource or principal never matches."""
    ambiguous_policies: list[str] = []
    """A line for each policy of a user whose meaning has changed."""
    expiring_certificates: list[bytes] = []
    """Each ExpiringCertificate of the command that took the survey."""
    disk_use: list[bytes] = []
    """The `NodeDiskUse` of each node that has told it."""


class ReplicatorSurvey(msgspec.Struct, frozen=True):
    """`replies` has the regions.StatusReply of each replicator; None for one that did not answer."""

    region: str
    replies: list[bytes | None]


async def survey_replicators(
    transport: Transport, cluster_id: str, region: str, addresses: Sequence[str]
) -> ReplicatorSurvey:
    """Ask a region's replicators for the state of their links."""
    request = regions_pb2.StatusRequest(cluster_id=cluster_id).SerializeToString()
    answers = await _call_all(transport, addresses, "Replicator/Status", request)
    return ReplicatorSurvey(region, [answers.get(address) for address in addresses])


async def take_survey(
    transport: Transport,
    cluster_id: str,
    region: str,
    auto_admins: Sequence[str],
    seeds: Collection[str],
    node_timeout_s: float = TIMEOUT_S,
    find_unmatched: Callable[[common_pb2.CatalogUpdate], list[str]] = lambda _catalog: [],
    own_router: common_pb2.RouterRecord | None = None,
) -> Survey:
    """Ask `auto_admins`, the storage nodes at `seeds`, and the other nodes that the catalog names.

    `find_unmatched` returns the `unmatched_denies` of the catalog, which then still has its users. `own_router` is the
    router that takes the survey.
    """
    to_admin = admin_pb2.StatusRequest(cluster_id=cluster_id).SerializeToString()
    to_node = node_pb2.CatalogRequest(cluster_id=cluster_id).SerializeToString()
    from_admins, from_nodes = await asyncio.gather(
        _call_all(transport, auto_admins, "Admin/Status", to_admin),
        _call_all(transport, seeds, "Node/Status", to_node, node_timeout_s),
    )
    replies = {address: admin_pb2.StatusReply.FromString(answer) for address, answer in from_admins.items()}
    if own_router is not None:
        _add_router(own_router, replies.values())
    catalog = _newest(reply.catalog for reply in replies.values())
    if not any(reply.member.serving for reply in replies.values()):  # no member leads
        copies = await _call_all(transport, from_nodes, "Node/Catalog", to_node)
        catalog = _newest([catalog, *map(common_pb2.CatalogUpdate.FromString, copies.values())])
    answered = {node_pb2.Report.FromString(answer).node.node for answer in from_nodes.values()}
    others = {node.address for node in catalog.nodes if not node.removed and node.node not in answered} - set(seeds)
    from_nodes |= await _call_all(transport, others, "Node/Status", to_node, node_timeout_s)
    reports = list(from_nodes.values())
    if len(replies) == len(auto_admins):
        reports = _without_strangers(reports, replies.values())
    if len(reports) < sum(not node.removed for node in catalog.nodes):
        reports += _of_relayed_nodes(reports, replies.values())
    users = [user_from_wire(each).user for each in catalog.users if _may_need_warning(each.definition.decode())]
    denies, unmatched = unevaluable_denies(users, ()), find_unmatched(catalog)
    catalog.ClearField("users")
    members = {address: _member_only(replies[address]) if address in replies else None for address in auto_admins}
    return Survey(
        region, catalog.SerializeToString(), reports, members, denies, unmatched, ambiguous_policies(users, ())
    )


async def add_disk_use(survey: Survey, transport: Transport, cluster_id: str) -> Survey:
    """Ask the nodes that have answered the survey where their bytes are."""
    addresses = [node_pb2.Report.FromString(report).node.address for report in survey.reports]
    answers = await _call_all(transport, addresses, disk_use.METHOD, cluster_id.encode(), disk_use.WAIT_S + TIMEOUT_S)
    return msgspec.structs.replace(survey, disk_use=list(answers.values()))


async def node_reports(transport: Transport, cluster_id: str, addresses: Collection[str]) -> list[node_pb2.Report]:
    """The reports of the storage nodes that answer."""
    request = node_pb2.CatalogRequest(cluster_id=cluster_id).SerializeToString()
    answers = await _call_all(transport, addresses, "Node/Status", request)
    return [node_pb2.Report.FromString(answer) for answer in answers.values()]


async def connected_routers(
    transport: Transport, cluster_id: str, auto_admins: Sequence[str]
) -> list[common_pb2.RouterRecord] | None:
    """Return the routers that follow the catalog of auto-admin's leader, or None if no member leads."""
    request = admin_pb2.StatusRequest(cluster_id=cluster_id).SerializeToString()
    answers = await _call_all(transport, auto_admins, "Admin/Status", request)
    replies = map(admin_pb2.StatusReply.FromString, answers.values())
    return next((list(reply.routers) for reply in replies if reply.member.serving), None)


def _add_router(router: common_pb2.RouterRecord, members: Collection[admin_pb2.StatusReply]) -> None:
    """Add a router to the leader's reply, unless a member lists it.

    After a start or an election, a router serves for some seconds before its watch reaches the leader.
    """
    listed = {(each.address, each.advertised, each.pid) for member in members for each in member.routers}
    leader = next((member for member in members if member.member.serving), None)
    if leader is not None and (router.address, router.advertised, router.pid) not in listed:
        leader.routers.append(router)


def _without_strangers(answers: list[bytes], members: Collection[admin_pb2.StatusReply]) -> list[bytes]:
    """Leave out the nodes that follow another auto-admin. The catalog of a copy lists those of its original."""
    if not any(member.member.serving for member in members):
        return answers
    runs = {0, *(member.catalog.leader_run for member in members)}
    return [answer for answer in answers if node_pb2.Report.FromString(answer).leader_run in runs]


def _of_relayed_nodes(answers: Iterable[bytes], members: Iterable[admin_pb2.StatusReply]) -> list[bytes]:
    """Return auto-admin's reports of the nodes that did not answer, but are not down.

    These are the nodes to which another node says that it *relays* requests, for a process whose own link is broken.
    """
    reports = [node_pb2.Report.FromString(answer) for answer in answers]
    relayed = {link.node for report in reports for link in report.broken_links if link.is_relayed}
    missing = relayed - {report.node.node for report in reports}
    known = {report.node.node: report for member in members for report in member.nodes} if missing else {}
    return [known[node].SerializeToString() for node in sorted(missing & known.keys())]


def _may_need_warning(user_json: str) -> bool:
    return may_have_conditions(user_json) or may_be_ambiguous(user_json)


def _newest(catalogs: Iterable[common_pb2.CatalogUpdate]) -> common_pb2.CatalogUpdate:
    return max(catalogs, key=lambda catalog: (catalog.epoch, catalog.version), default=common_pb2.CatalogUpdate())


def _member_only(reply: admin_pb2.StatusReply) -> bytes:
    """Serialize a member's reply without the catalog and the nodes' reports, which the survey has separately."""
    return admin_pb2.StatusReply(
        routers=reply.routers,
        replicators=reply.replicators,
        pid=reply.pid,
        member=reply.member,
        loads=reply.loads,
        archive=reply.archive,
        work=reply.work,
        key_problem=reply.key_problem,
        key_hiding=reply.key_hiding,
        node_failures=reply.node_failures,
        events=reply.events,
        faults=reply.faults,
        region=reply.region,
        refusals=reply.refusals,
        broken_links=reply.broken_links,
        stalled_nodes=reply.stalled_nodes,
        catalog_problems=reply.catalog_problems,
        expiring_certificates=reply.expiring_certificates,
    ).SerializeToString()


async def _call_all(
    transport: Transport, addresses: Collection[str], method: str, message: bytes, timeout_s: float = TIMEOUT_S
) -> dict[str, bytes]:
    """The answers by address. An empty answer, which a process of another cluster gives, counts as none."""

    async def call(address: str) -> bytes:
        try:
            return await transport.call(address, method, message, timeout_s)
        except TransportError, OSError:
            return b""

    answers = await asyncio.gather(*map(call, addresses))
    return {address: answer for address, answer in zip(addresses, answers, strict=True) if answer}
