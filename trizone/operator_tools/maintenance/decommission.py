"""Takes storage nodes out of a cluster: checks that they can leave, drains them, waits, and removes them.

Auto-admin does the work, and refuses to remove a node that has replicas. So this can be interrupted and repeated.
"""

from collections.abc import Sequence

from trizone.cluster.catalog.topology import NodePlace
from trizone.cluster.clients.commands import ManageNodes, NodeStatus
from trizone.cluster.clients.survey import Survey
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.errors import RefusedError, UnreachableError
from trizone.operator_tools.maintenance.facts import ClusterFacts
from trizone.operator_tools.maintenance.leaving import obstacles_to_leaving
from trizone.operator_tools.maintenance.waiting import attempts_within
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import counted


def decommission(client: ClusterClient, names: Sequence[str], timeout_s: float, on_progress: ProgressCallback) -> bool:
    """Decommission the nodes, and return whether all were removed in time. Raises ClientError."""
    facts = ClusterFacts.of(client.survey())
    found = {name: _find(facts, name) for name in names}
    nodes = list({node.id: node for node in found.values() if node}.values())
    if nodes:
        _drain(client, nodes)
    for name, node in found.items():
        if node is None:
            on_progress(ProgressEvent("step", f"Node {name} was removed before."))
        elif node.id not in facts.reports:
            on_progress(ProgressEvent("step", f"Node {name} does not answer, so its replicas are rebuilt from others."))
    shown: dict[int, str] = {}
    for _ in attempts_within(timeout_s):
        for node in tuple(nodes):
            awaited = _try_removal(client, node)
            if not awaited:
                nodes.remove(node)
            if awaited != shown.get(node.id):
                shown[node.id] = awaited
                on_progress(ProgressEvent("step", awaited or f"Node {node.name} is removed. Stop its process."))
        if not nodes:
            return True
    return False


def _find(facts: ClusterFacts, name: str) -> NodePlace | None:
    """Return the node with this name or id, or None if it was removed. Raises RefusedError."""
    found = facts.nodes_named(name)
    if len(found) > 1:
        ids = " and ".join(str(node.id) for node in found)
        raise RefusedError(f"There are several nodes {name}, with the ids {ids}: name one by its id.")
    if not found and not facts.was_removed(name):
        meant = closest(name, [node.name for node in facts.topology.nodes.values()])
        raise RefusedError(f"There is no node {name} in the cluster.{suggestion(meant)}")
    return found[0] if found else None


def _drain(client: ClusterClient, nodes: Sequence[NodePlace]) -> None:
    """Start to drain all nodes, or raise RefusedError and leave them as they were."""
    begun = []
    try:
        _check(client, nodes, client.survey())
        for node in nodes:
            if not node.draining:
                client.run(ManageNodes("drain", str(node.id)))
                begun.append(node)
        _check(client, nodes, client.survey())  # another command may have drained the rest of a zone meanwhile
    except RefusedError as error:
        for node in begun:
            client.run(ManageNodes("undrain", str(node.id)))
        outcome = "The drain was cancelled." if begun else "Nothing was changed."
        if earlier := ", ".join(node.name for node in nodes if node.draining):
            outcome += f" The earlier drain of {earlier} continues until you run trizone node undrain."
        raise RefusedError(f"{error} {outcome}") from None


def _check(client: ClusterClient, nodes: Sequence[NodePlace], survey: Survey) -> None:
    """Raise RefusedError if the survey shows that the nodes must not leave."""
    if obstacles := list(obstacles_to_leaving(nodes, ClusterFacts.of(survey), client.evaluate(survey).survivors)):
        raise RefusedError(" ".join(obstacles))


def _try_removal(client: ClusterClient, node: NodePlace) -> str:
    """Remove the node if it is empty. Return what that waits for, or "" once the node is gone."""
    try:
        listed, _ = client.run(ManageNodes())
        state = next((each for each in listed if each.id == node.id), None)
        if state is not None and state.state == "draining" and state.replicas:
            return _describe_drain(state)
        survey = client.survey()  # the list does not say whether a silent node is still being drained
        facts = ClusterFacts.of(survey)
        if state is None or node.id not in facts.topology.nodes:
            return "" if facts.was_removed(str(node.id)) else f"Auto-admin does not list node {node.name}."
        if facts.topology.nodes[node.id].draining:
            if state.replicas:
                return _describe_drain(state)
            _check(client, [node], survey)  # the rest of its zone may have failed during the drain
            client.run(ManageNodes("remove", str(node.id)))
            return ""
    except (RefusedError, UnreachableError) as error:  # the node is still deleting replicas, or auto-admin fails over
        return f"Waiting, because of this answer: {error}"
    raise RefusedError(f"Another command has cancelled the drain of node {node.name}, so it stays in the cluster.")


def _describe_drain(state: NodeStatus) -> str:
    return f"Node {state.name} is {state.state}, with {counted(state.replicas, 'replica')} left."
