"""Decides whether storage nodes and members of auto-admin may stop together. No I/O.

They may if each Raft group that they belong to keeps a majority that is *in sync*. That takes two surveys, since logs
grow while processes answer: in the second, a replica must follow the leader, and have what was committed in the first.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from trizone.cluster.catalog.recoveries import running_recovery
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.replica_problems import ReplicaProblem
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.cluster.wire import node_pb2
from trizone.errors import RefusedError
from trizone.operator_tools.maintenance.facts import ClusterFacts
from trizone.replication.membership import Membership
from trizone.replication.state import IN_SYNC_UNAPPLIED_MAX
from trizone.toolkit.terminal.text import counted


def reasons_not_to_stop(names: Sequence[str], before: ClusterFacts, now: ClusterFacts) -> list[str]:
    """Return why the named nodes and members must not stop; nothing if they may. Raises RefusedError for a bad name."""
    for name in names:
        if not (now.nodes_named(name) or now.was_removed(name) or name in now.members):
            known = [*(node.name for node in now.topology.nodes.values()), *now.members]
            advice = suggestion(closest(name, known)) or " trizone status lists their names."
            raise RefusedError(f"There is no storage node or auto-admin {name}.{advice}")
    if running_recovery(now.topology):
        return ["A forced recovery is running."]
    nodes = {node.id for name in names for node in now.nodes_named(name)}
    usable = _usable_nodes(now, nodes)
    affected = (each for each in now.partitions if any(place.node in nodes for place in each.replicas))
    risks = Counter(_risk(partition, nodes, usable, before, now) for partition in affected)
    reasons = [f"{counted(count, 'partition')} {risk}." for risk, count in sorted(risks.items()) if risk]
    if members := now.members.keys() & names:
        reasons += _risks_to_auto_admin(members, before, now)
    return reasons


def _usable_nodes(now: ClusterFacts, stopping: Collection[int]) -> set[int]:
    """Return the remaining nodes that can store writes, and that all remaining processes reach without a relay."""
    cut_off = {
        link.node
        for node, report in now.reports.items()
        for link in report.broken_links
        if link.is_relayed or (node not in stopping and node in now.topology.nodes)
    }
    return set(filter(now.can_store, now.topology.nodes)).difference(stopping, cut_off)


def _risk(
    partition: Partition, stopping: Collection[int], usable: set[int], before: ClusterFacts, now: ClusterFacts
) -> str:
    """Return what the stop would do to the partition, as the end of a sentence, or "" if it would keep serving."""
    replicas, earlier = now.replicas_of(partition), before.replicas_of(partition)
    leader = max(replicas.values(), key=lambda each: (each.epoch, each.role == "leader"), default=None)
    if leader is None or leader.role != "leader" or not any(each.role == "leader" for each in earlier.values()):
        return "must first elect a leader"
    committed = max(each.applied for each in earlier.values())
    synced = {node: each for node, each in replicas.items() if node in usable and _is_in_sync(each, leader, committed)}
    ids = {each.replica for each in synced.values()}
    keeps_majority = all(_is_majority(ids, voters) for voters in _voter_sets(leader))
    if keeps_majority and any(each.replica in leader.voters and not each.log_only for each in synced.values()):
        return ""
    others = (now.topology.node(place.node) for place in partition.replicas if place.node not in stopping)
    causes = sorted(f"{node.name} {_defect(node.id, usable, now)}" for node in others if node and node.id not in synced)
    return f"would have no majority: {', '.join(causes) or 'too few replicas are on other nodes'}"


def _voter_sets(leader: node_pb2.ReplicaReport) -> Iterator[Sequence[int]]:
    """Yield each set of voters that needs a majority. In Raft, a membership counts before it is committed."""
    yield leader.voters
    if leader.old_voters:
        yield leader.old_voters
    if leader.pending_membership:
        yield from Membership.decode(leader.pending_membership).sets()


def _is_in_sync(replica: node_pb2.ReplicaReport, leader: node_pb2.ReplicaReport, committed: int) -> bool:
    follows = replica.role == "follower" and (replica.epoch, replica.leader_replica) == (leader.epoch, leader.replica)
    if not (follows or replica is leader) or replica.position < committed:
        return False
    if replica.trouble == ReplicaProblem.LOCKED:  # the leader may be the last to have the table's keys in memory
        return leader.trouble == ReplicaProblem.LOCKED
    if replica.trouble not in ("", ReplicaProblem.FAILING):  # a failing feed does not stop replication
        return False
    has_state = not (replica.lacks_state or replica.locked) and committed - replica.applied <= IN_SYNC_UNAPPLIED_MAX
    return replica.log_only or has_state


def _defect(node: int, usable: set[int], now: ClusterFacts) -> str:
    if node not in now.reports:
        return "does not answer"
    if not now.can_store(node):
        return "has a full or hung disk"
    return "is not in sync" if node in usable else "has a broken link"


def _risks_to_auto_admin(stopping: Collection[str], before: ClusterFacts, now: ClusterFacts) -> Iterator[str]:
    leader = now.leader
    others = {address: member for address, member in now.members.items() if address not in stopping}
    synced = {
        member.replica
        for member in others.values()
        if (member.epoch, member.leader) == (leader.epoch, leader.replica) and member.applied >= before.leader.applied
    }
    if not _is_majority(synced, leader.voters):
        causes = [
            f"{address} {'is not in sync' if member.role else 'does not answer'}"
            for address, member in others.items()
            if member.replica not in synced
        ]
        yield f"Auto-admin would have no majority: {', '.join(causes) or 'too few other members vote'}."


def _is_majority(replicas: set[int], voters: Sequence[int]) -> bool:
    return 2 * len(replicas.intersection(voters)) > len(voters)
