"""Lists, drains and removes storage nodes for the command line.

To *drain* a node is to flag it in the catalog, so that auto-admin's planner moves its replicas to other nodes. Once it
is empty, it can be removed. The checks use the planner's `Situation`: the catalog together with the nodes' reports. A
partition's `leaving` replicas are being replaced already, and its `dropping` ones wait for their node to delete them.
"""

import logging
from collections import Counter

from trizone.autoadmin.adoption import NOT_ADOPTED, Adoption
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.membership import with_draining, without_nodes
from trizone.autoadmin.executor import Control
from trizone.autoadmin.plans.situation import Situation, choose
from trizone.cluster.catalog.convert import node_to_wire
from trizone.cluster.catalog.topology import NodePlace, Topology
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import ApiError

_log = logging.getLogger(__name__)


class NodeRequestRefused(Exception):  # noqa: N818 - an answer, not a fault
    """The request was refused. The message is one plain sentence."""


class Nodes:
    """Serves Admin/Nodes. The reply has the resulting node states or the reason for a refusal."""

    def __init__(self, control: Control, adoption: Adoption, cluster_id: str) -> None:
        self._control = control
        self._adoption = adoption
        self._cluster_id = cluster_id

    async def answer(self, message: bytes) -> bytes:
        """Make the request's `change`, or list all nodes if it has none. Raises NotLeader and LeadershipLost."""
        request = admin_pb2.NodeRequest.FromString(message)
        try:
            self._check(request)
            if request.change == admin_pb2.NodeRequest.ADOPT:
                reply = await self._adopted(request.node)
            elif request.change:
                reply = await self._changed(request)
            else:
                await self._control.confirm()
                reply = admin_pb2.NodeReply(nodes=self._states())
        except NodeRequestRefused as refused:
            reply = admin_pb2.NodeReply(error_message=str(refused))
        return reply.SerializeToString()

    def _check(self, request: admin_pb2.NodeRequest) -> None:
        if request.cluster_id != self._cluster_id:
            raise NodeRequestRefused(f"This auto-admin is of cluster {self._cluster_id}, not of {request.cluster_id}.")
        if self._adoption.needed and request.change != admin_pb2.NodeRequest.ADOPT:
            raise NodeRequestRefused(NOT_ADOPTED)

    async def _adopted(self, node: str) -> admin_pb2.NodeReply:
        try:
            await self._adoption.order(node)
        except ApiError as error:
            raise NodeRequestRefused(error.message) from None
        return admin_pb2.NodeReply()

    async def _changed(self, request: admin_pb2.NodeRequest) -> admin_pb2.NodeReply:
        """Remove a node, or start or cancel its drain, and reply with its new state."""
        # `make` runs while no other change can, so its checks hold. It passes its findings out in these lists.
        notes: list[str] = []
        places: list[NodePlace] = []

        def make(catalog: Catalog) -> CatalogChange | None:
            place = find(catalog.topology, request.node)
            places.append(place)
            if request.change == admin_pb2.NodeRequest.REMOVE:
                check_removal(self._control.situation(), place)
                return without_nodes(catalog, (place.id,))
            if request.change == admin_pb2.NodeRequest.DRAIN:
                notes.extend(check_drain(self._control.situation(draining=place.id), place))
            return with_draining(catalog, place.id, draining=request.change == admin_pb2.NodeRequest.DRAIN)

        try:
            await self._control.change(make)
        except NodeRequestRefused:
            await self._control.confirm()  # the refusal rests on the catalog
            raise
        place = places[-1]
        _log.info(
            "node %s: %s",
            place.name,
            admin_pb2.NodeRequest.Change.Name(request.change).lower(),
            extra={"node": place.id},
        )
        states = [state for state in self._states() if state.node.node == place.id]
        return admin_pb2.NodeReply(nodes=states, note=" ".join(notes))

    def _states(self) -> list[admin_pb2.NodeState]:
        """All nodes, by zone and name."""
        situation, seen = self._control.situation(), self._control.view.nodes
        held: Counter[int] = Counter()
        leaving: Counter[int] = Counter()
        for partition in situation.in_use:
            for place in partition.replicas:
                held[place.node] += 1
                leaving[place.node] += place.replica in partition.leaving
        leads = Counter(leader.node for leader in situation.leaders.values() if leader.serving)
        nodes = sorted(situation.topology.nodes.values(), key=lambda node: (node.zone, node.name, node.id))
        return [
            admin_pb2.NodeState(
                node=node_to_wire(node),
                state=situation.health.state(node.id),
                silent_seconds=int(situation.health.silent.get(node.id, 0)),
                replicas=held[node.id],
                leaving=leaving[node.id],
                leaders=leads[node.id],
                disk_free=seen[node.id].report.disk_free if node.id in seen else 0,
            )
            for node in nodes
        ]


def find(topology: Topology, name: str) -> NodePlace:
    """The node of this name or id. Raises NodeRequestRefused."""
    found = [node for node in topology.nodes.values() if name in (node.name, str(node.id))]
    if not found:
        gone = any(name in (node.name, str(node.id)) for node in topology.former_nodes.values())
        raise NodeRequestRefused(
            f"The node {name} was removed before." if gone else f"There is no node {name} in the cluster."
        )
    if len(found) > 1:
        ids = " and ".join(str(node.id) for node in found)
        raise NodeRequestRefused(f"There are several nodes {name}, with the ids {ids}: name one by its id.")
    return found[0]


def check_drain(situation: Situation, node: NodePlace) -> list[str]:
    """Check that other nodes can take the node's replicas, and return any warnings. Raises NodeRequestRefused.

    `situation` must already show the node as draining.
    """
    unplaceable = sharing_zone = 0
    for partition in situation.in_use:
        place = partition.replica_on(node.id)
        if place is None or place.replica in partition.leaving:
            continue
        candidates = choose(situation, partition, (place.replica,), Counter())  # node ids, best first
        other_zones = {other.zone for other in partition.wanted_voters if other is not place}
        unplaceable += not candidates
        sharing_zone += bool(candidates) and situation.topology.nodes[candidates[0]].zone in other_zones
    if unplaceable:
        raise NodeRequestRefused(
            f"Node {node.name} cannot be drained: no other live node may take {unplaceable} of its replicas, "
            "as no node holds two of one partition."
        )
    if not sharing_zone:
        return []
    return [
        f"Zone {node.zone} has no other node: "
        f"until it has one, {sharing_zone} partitions will have two replicas in one zone."
    ]


def check_removal(situation: Situation, node: NodePlace) -> None:
    """Raise NodeRequestRefused if the node must not be removed."""
    held = sum(place.node == node.id for partition in situation.in_use for place in partition.replicas)
    if held:
        raise NodeRequestRefused(
            f"Node {node.name} still holds {held} replicas: drain it, and wait until `trizone node list` shows none."
        )
    if node.id not in situation.health.live:
        return
    if not node.draining:
        raise NodeRequestRefused(f"Node {node.name} is live and may be given replicas: drain it first.")
    ordered = sum(order.node == node.id for partition in situation.in_use for order in partition.dropping)
    if ordered:
        raise NodeRequestRefused(f"Node {node.name} is about to drop {ordered} replicas: try again in a moment.")
