"""Plans replica replacement: one change per partition at a time, based on the leader's latest reported membership.

A change adds a replica and names those that leave. The leader's node makes it a learner and then a voter. If a silent
replica's zone has two spare nodes, a log replica stands in within seconds, and a full replica follows once the node is
lost. Until the full replica votes, the silent one stays in the record and is reinstated if its node returns. The log
replica can then stand in for another lost voter. If only its own node is left for the full replica, it leaves first. No
full replica is released until three others vote without it. A partition that an operator's order left with fewer gets
new ones, one at a time.

- A *full* replica stores the items. A *log replica* (`log_only`, a *stand-in*) only keeps the log and votes.
- `partition.wanted_voters` are the catalog's replicas without the `leaving` ones, and `leader.voters` are the actual
  voters. A replica that is wanted but does not vote yet is *joining*. Newer replicas have higher ids.
- A *silent* node may return. After a few seconds it is `absent`, and also `coverable` if its zone has two spare nodes.
  Later it is *lost*. A *draining* node is being emptied at an operator's request.
- A `steady` partition has three full voters, the right leader and no change under way. A *frozen* one cannot change,
  because its leader lacks the encryption keys to finish a split.
- A *stalled* replica (stalls.py) takes no budget. It is abandoned, unless a repair has no other node for it.

planner.py calls `plan_members`. `choose` (situation.py) returns the candidate nodes for a new replica, best first.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Set
from dataclasses import dataclass, field
from heapq import merge

from trizone.autoadmin.catalog.actions import AddReplica, ChangeLeaving, Step
from trizone.autoadmin.plans.situation import (
    VOTERS,
    Situation,
    choose,
    has_other_node,
    has_vacated,
    holders,
    kept_nodes,
    passed_over,
    zones_left,
)
from trizone.autoadmin.plans.stalls import MISSING_COPY
from trizone.autoadmin.plans.view import LeaderSeen
from trizone.cluster.catalog.topology import MembershipChange, Partition, PartitionState, ReplicaPlace

STAND_INS_AT_ONCE = 256
"""How many log replicas may be joining in the cluster. They copy nothing, but each takes three membership changes."""

REFUSALS_MAX = 2_000
"""After this many changes of one kind find no budget, a plan looks for no more of them."""

URGENCY = (MembershipChange.REPLACE, MembershipChange.DRAIN, MembershipChange.ZONE)
"""The reasons for a repair, most urgent first: a lost node, a draining node, and two voters in one zone."""


@dataclass
class Budget:
    """How many more changes may start in the cluster, and the replicas just assigned to each node."""

    rebuilds: float
    stand_ins: int
    planned: Counter[int]
    share_of: Callable[[int], float]
    """How much of `rebuilds` a partition takes."""
    vacancies: int = 0
    """Partitions that lack a voter, and so will need a rebuild."""
    balancing: list[Partition] = field(default_factory=list)
    """The moves under way that only balance, the largest first. A repair may take their share."""
    displaced: list[Partition] = field(default_factory=list)
    """Those whose share this plan has given to a repair, and which must therefore be cancelled."""

    @classmethod
    def of(cls, situation: Situation) -> Budget:
        """The configured limits minus the changes in progress.

        Three kinds of change do not count, because they copy nothing and may last long: a stalled one, one that waits
        for encryption keys, and one of a partition that has a log replica and no leader.
        """
        under_way = [
            partition
            for partition in situation.unsteady
            if situation.is_under_way(partition)
            and not (situation.is_frozen(partition) or situation.awaits_keys(partition))
            and not situation.stalls.holds_up(partition)
            and (partition.id in situation.leaders or all(map(_is_full, partition.wanted_voters)))
        ]
        stand_ins = sum(_is_stand_in(situation, partition) for partition in under_way)
        allowed = situation.rules.rebuilds_at_once
        share_of = situation.rebuild_share
        rebuilds = allowed - sum(share_of(each.id) for each in under_way if not _is_stand_in(situation, each))
        vacancies = sum(
            len(each.wanted_voters) < VOTERS and not situation.is_frozen(each) for each in situation.unsteady
        )
        moves = [each for each in under_way if each.change is MembershipChange.BALANCE and _may_cancel(situation, each)]
        moves.sort(key=lambda each: -situation.leaders[each.id].size)
        return cls(rebuilds, STAND_INS_AT_ONCE - stand_ins, Counter(), share_of, vacancies, moves)

    @property
    def may_repair(self) -> bool:
        """Whether a missing copy could be rebuilt now, if need be in place of a move that only balances."""
        return self.rebuilds + sum(self.share_of(each.id) for each in self.balancing) > 0

    def _make_room_for_repair(self) -> None:
        while self.rebuilds <= 0 and self.may_repair:
            self.displaced.append(self.balancing.pop())
            self.rebuilds += self.share_of(self.displaced[-1].id)

    def take(self, step: AddReplica, full_on: int = 0) -> bool:
        """Reserve budget for the step, and return whether there was enough.

        `full_on`: for a log replica, the node reserved for the full replica that follows it.
        """
        if not step.log_only and step.change in MISSING_COPY:
            self._make_room_for_repair()
        if (self.stand_ins if step.log_only else self.rebuilds) <= 0:
            return False
        if step.log_only:
            self.stand_ins -= 1
        else:
            self.rebuilds -= self.share_of(step.partition)
        self.planned[full_on or step.node] += 1
        return True

    def is_spent(self, change: MembershipChange) -> bool:
        """Whether no more changes of this kind can start."""
        if change is MembershipChange.REPLACE:
            return not self.may_repair and self.stand_ins <= 0
        return self.rebuilds <= 0

    def recall(self) -> bool:
        """Reserve budget to catch up an existing replica, and return whether there was enough."""
        self._make_room_for_repair()
        if self.rebuilds <= 0:
            return False
        self.rebuilds -= 1
        return True

    def vacate(self) -> bool:
        """Let a partition give up a voter if its rebuild could start at once, and return whether it could."""
        if self.vacancies >= self.rebuilds:
            return False
        self.vacancies += 1
        return True


def _may_cancel(situation: Situation, partition: Partition) -> bool:
    """Whether the partition can fall back to the voters that its leader reports."""
    leader = situation.settled_leader(partition)
    return leader is not None and _knows(partition, leader.voters)


def _is_stand_in(situation: Situation, partition: Partition) -> bool:
    """Whether the joining replica is a log replica."""
    leader = situation.leaders.get(partition.id)
    voters = leader.voters if leader is not None else ()
    joining = [place for place in partition.wanted_voters if place.replica not in voters]
    return bool(joining) and all(place.log_only for place in joining)


def plan_members(situation: Situation, budget: Budget) -> Iterator[Step]:
    """The next steps of changes under way, then new changes, the most urgent first."""
    idle: list[tuple[Partition, LeaderSeen]] = []  # no change is under way
    standing_in: list[tuple[Partition, LeaderSeen]] = []  # a log replica votes, or has left to free its node
    for partition in situation.unsteady:
        leader = situation.settled_leader(partition)
        if leader is None or not _knows(partition, leader.voters):
            continue
        wanted = partition.wanted_voters
        if any(place.replica not in leader.voters for place in wanted):
            if (leaving := _redirected(situation, partition, leader)) is not None:
                yield ChangeLeaving(partition.id, leaving)
        elif len(wanted) == len(leader.voters) and not situation.is_frozen(partition):
            if any(place.log_only for place in wanted) or has_vacated(partition):
                standing_in.append((partition, leader))
            elif not partition.leaving:
                idle.append((partition, leader))
    for partition, leader in standing_in:
        if (returned := _returned(situation, partition, leader)) is not None:
            yield ChangeLeaving(partition.id, _all_but(partition, returned))
            continue
        if situation.awaits_return(partition):  # build no full replica yet, but replace a log replica that falls silent
            yield from _stand_in(situation, partition, [p for p in partition.wanted_voters if p.log_only], budget)
            continue
        if not budget.may_repair:
            continue
        step = _after_stand_in(situation, partition, budget)
        if step is not None and (budget.recall() if isinstance(step, ChangeLeaving) else budget.take(step)):
            yield step
        elif step is None and (blocking := _in_the_way(situation, partition)) is not None and budget.vacate():
            yield ChangeLeaving(partition.id, (*partition.leaving, blocking.replica))
    yield from _more(situation, [partition for partition, _ in idle], budget)
    yield from _begun(situation, [partition for partition, _ in idle], budget)
    for partition in budget.displaced:
        yield ChangeLeaving(partition.id, _all_but(partition, situation.leaders[partition.id].voters))


def _steady_ones_to_change(situation: Situation, change: MembershipChange) -> Iterator[Partition]:
    """Those with a replica on a node that this kind of change empties."""
    nodes = holders(situation.topology) if change is not MembershipChange.ZONE else set()
    if change is MembershipChange.DRAIN:
        return _steady_ones_on(situation, nodes & situation.health.draining)
    # What remains are the nodes that are lost, or no longer in the catalog.
    return _steady_ones_on(situation, nodes - (situation.topology.nodes.keys() - situation.health.lost))


def _steady_ones_on(situation: Situation, nodes: Set[int]) -> Iterator[Partition]:
    led = situation.steady.values() if nodes else ()
    found = {
        each.id: each for partitions in led for each in partitions for place in each.replicas if place.node in nodes
    }
    return (found[id_] for id_ in sorted(found) if not situation.is_frozen(found[id_]))


def _knows(partition: Partition, voters: Iterable[int]) -> bool:
    return all(partition.replica(voter) is not None for voter in voters)


def _all_but(partition: Partition, staying: Iterable[int]) -> tuple[int, ...]:
    """All other replicas in the record."""
    kept = set(staying)
    return tuple(place.replica for place in partition.replicas if place.replica not in kept)


def _redirected(situation: Situation, partition: Partition, leader: LeaderSeen) -> tuple[int, ...] | None:
    """The new set of leaving replicas, if a change in progress has lost its reason or its target.

    None means continue. Falling back to the current voters is always possible.
    """
    joining = [place for place in partition.wanted_voters if place.replica not in leader.voters]
    if (returned := _returned(situation, partition, leader)) is not None:
        leaving = _all_but(partition, returned)
    elif any(_is_in_vain(situation, partition, place) for place in joining) or _delays_repair(situation, partition):
        leaving = _all_but(partition, leader.voters)
    else:
        return None
    return leaving if set(leaving) != set(partition.leaving) else None


def _delays_repair(situation: Situation, partition: Partition) -> bool:
    """Whether a move stands still while a voter that it would keep is lost, or only balances while one is silent."""
    if partition.change is MembershipChange.BALANCE and any(p.node in situation.coverable for p in partition.replicas):
        return True
    is_move = partition.change is not MembershipChange.REPLACE
    keeps_lost_voter = is_move and any(map(situation.is_lost, partition.wanted_voters))
    return keeps_lost_voter and (situation.awaits_keys(partition) or situation.stalls.holds_up(partition))


def _is_in_vain(situation: Situation, partition: Partition, joining: ReplicaPlace) -> bool:
    """Whether to abandon a joining replica.

    One on a draining node may be the last resort of a partition in which a log replica stands in.
    """
    if joining.node in situation.short_of_space:
        return True  # it would hold a share of `rebuilds_at_once` for as long as its disk is full
    is_stalled = joining.replica in situation.stalls.replicas
    if is_stalled and (joining.log_only or partition.change is MembershipChange.BALANCE):
        return True
    if (is_stalled or joining.node in situation.health.hung) and has_other_node(situation, partition, joining.zone):
        return True
    # An id below all leaving ones is that of the original replica, which is rejoining after its node's return.
    if joining.node in situation.absent and (joining.log_only or joining.replica < min(partition.leaving, default=0)):
        return True  # nothing was copied to a log replica, or to one that had returned
    if not situation.is_draining(joining):
        return situation.is_lost(joining)
    # On a draining node, keep only a full replica that replaces a log replica and has nowhere else to go.
    stand_ins = [place.replica for place in partition.replicas if place.log_only and place.replica in partition.leaving]
    return (
        situation.is_lost(joining)
        or joining.log_only
        or not stand_ins
        or bool(zones_left(situation, partition, (joining.replica, *stand_ins)))
    )


def _returned(situation: Situation, partition: Partition, leader: LeaderSeen) -> list[int] | None:
    """The desired voters if the replaced replica's node is back or no longer draining; otherwise None.

    If other voters have since been lost, the existing log replicas stand in for them.
    """
    if partition.change not in (MembershipChange.REPLACE, MembershipChange.DRAIN):
        return None
    back = partition.replaced
    if back is None:
        return None
    # A node that only other nodes hear counts as back. It never becomes lost, so the wait for it would have no end.
    is_heard = back.node in situation.health.heard and situation.awaits_return(partition)
    if not (situation.is_usable(back) or is_heard):
        return None
    if back.node in situation.short_of_space and back.replica not in leader.voters:
        return None  # it would be abandoned again at once
    voters = [place for place in partition.replicas if place.replica in leader.voters and place != back]
    staying = [place for place in voters if _is_full(place)]
    if lost := [place for place in staying if situation.is_lost(place)]:
        made = (*voters, *partition.wanted_voters)  # current voters first
        stand_ins = list(dict.fromkeys(p for p in made if not _is_full(p) and situation.is_usable(p)))
        staying = [*(place for place in staying if place not in lost), *stand_ins[: len(lost)]]
    wanted = [*staying, back]
    if len(wanted) != len(leader.voters):
        return None
    return [place.replica for place in wanted]


def _is_full(place: ReplicaPlace) -> bool:
    return not place.log_only


def _stand_in(
    situation: Situation, partition: Partition, voters: Iterable[ReplicaPlace], budget: Budget
) -> Iterator[AddReplica]:
    """Yield a log replica for the first of these voters that is silent, if its zone has two nodes for the partition.

    A sealed partition takes no writes. One that is splitting finishes first, so that the silent replica splits too.
    """
    silent = next((place for place in voters if place.node in situation.coverable), None)
    if silent is None or budget.stand_ins <= 0 or partition.state is not PartitionState.ACTIVE or partition.split:
        return
    nodes = choose(situation, partition, (silent.replica,), budget.planned)
    spare = [node for node in nodes if situation.topology.nodes[node].zone == silent.zone]
    if len(spare) >= 2:  # the best node is kept for the full replica that may follow
        leaving = (*partition.leaving, silent.replica)
        step = AddReplica(partition.id, spare[1], leaving, MembershipChange.REPLACE, log_only=True)
        budget.take(step, full_on=spare[0])
        yield step


def _after_stand_in(situation: Situation, partition: Partition, budget: Budget) -> AddReplica | ChangeLeaving | None:
    """Replace a log replica, voting or gone, with a full replica, if the lost one has not returned.

    A replica that was abandoned during its node's outage is resumed in preference to a new one. If it shares a zone
    with another voter, it is resumed only when no node is free.
    """
    stand_ins = tuple(place.replica for place in partition.wanted_voters if place.log_only)
    staying = {place.zone for place in partition.wanted_voters if not place.log_only}
    begun = [
        place
        for place in partition.replicas
        if place.replica in partition.leaving
        and _is_full(place)
        and situation.is_usable(place)
        and place.node not in situation.short_of_space | passed_over(situation, partition)
    ]
    apart = [place for place in begun if place.zone not in staying]
    nodes = choose(situation, partition, stand_ins, budget.planned, last_resort=True)
    if apart or (begun and not nodes):
        wanted = [place.replica for place in partition.wanted_voters if place.replica not in stand_ins[:1]]
        return ChangeLeaving(partition.id, _all_but(partition, [*wanted, (apart or begun)[0].replica]))
    if nodes:
        return AddReplica(partition.id, nodes[0], (*partition.leaving, *stand_ins), MembershipChange.REPLACE)
    return None


def _in_the_way(situation: Situation, partition: Partition) -> ReplicaPlace | None:
    """The log replica on the only node that could take the full replica. A node holds one replica of a partition.

    Without it, writes need both other voters until the rebuild ends, so both must be live.
    """
    wanted, health = partition.wanted_voters, situation.health
    stand_ins = [place for place in wanted if place.log_only]
    if len(stand_ins) != 1 or len(wanted) < VOTERS or any(place.node not in health.live for place in wanted):
        return None
    (stand_in,) = stand_ins
    spare = set(situation.topology.nodes) - health.lost - kept_nodes(partition, (stand_in.replica,))
    avoided_zones = {situation.topology.nodes[node].zone for node in passed_over(situation, partition)}
    is_only_node = not spare or stand_in.zone in avoided_zones
    is_fit = situation.is_usable(stand_in) and situation.has_room(stand_in.node, partition)
    return stand_in if is_only_node and is_fit else None


def _more(situation: Situation, idle: list[Partition], budget: Budget) -> Iterator[AddReplica]:
    """One replica more for each partition that has too few, as after a forced recovery."""
    for partition in (each for each in idle if budget.may_repair and len(each.wanted_voters) < VOTERS):
        for node in choose(situation, partition, (), budget.planned)[:1]:
            step = AddReplica(partition.id, node, (), MembershipChange.NONE)
            if budget.take(step):
                yield step


def _begun(situation: Situation, idle: list[Partition], budget: Budget) -> Iterator[Step]:
    """New changes of partitions where none is under way."""
    begun: set[int] = set()
    for change in URGENCY:
        if change is MembershipChange.DRAIN:  # after the lost replicas
            for step in _for_silent(situation, idle, budget):
                begun.add(step.partition)
                yield step
        if change is MembershipChange.DRAIN and not situation.health.draining:
            continue
        refusals = 0
        for partition in merge(idle, _steady_ones_to_change(situation, change), key=lambda each: each.id):
            if partition.id in begun or (leaving := _to_go(situation, partition, change)) is None:
                continue
            nodes = _targets(situation, partition, leaving, change, budget)
            if not nodes:
                continue
            stands_in = change is MembershipChange.REPLACE and len(nodes) > 1
            node = nodes[1] if stands_in else nodes[0]
            step = AddReplica(partition.id, node, (leaving.replica,), change, log_only=stands_in)
            if budget.take(step, full_on=nodes[0]):
                begun.add(partition.id)
                yield step
            elif (refusals := refusals + 1) == REFUSALS_MAX or budget.is_spent(change):
                break


def _for_silent(situation: Situation, idle: list[Partition], budget: Budget) -> Iterator[AddReplica]:
    """Log replicas for the partitions that have three voters, of which one is silent and none is lost."""
    if silent := situation.coverable - situation.health.lost:
        for partition in (*idle, *_steady_ones_on(situation, silent)):
            if len(partition.replicas) == VOTERS and not any(map(situation.is_lost, partition.replicas)):
                yield from _stand_in(situation, partition, partition.replicas, budget)


def _to_go(situation: Situation, partition: Partition, change: MembershipChange) -> ReplicaPlace | None:
    """The replica to replace for this kind of change, if any."""
    wanted = partition.wanted_voters
    if change is MembershipChange.REPLACE:
        return next((place for place in wanted if situation.is_lost(place)), None)
    if change is MembershipChange.DRAIN:
        return next((place for place in wanted if situation.is_draining(place)), None)
    if len({place.zone for place in wanted}) == len(wanted):
        return None
    zones = Counter(place.zone for place in wanted)
    if not all(situation.is_usable(place) for place in wanted):
        return None
    shared = [place for place in wanted if zones[place.zone] > 1]
    return max(shared, key=lambda place: (situation.loads[place.node], place.replica))


def _targets(
    situation: Situation, partition: Partition, leaving: ReplicaPlace, change: MembershipChange, budget: Budget
) -> list[int]:
    """Candidate nodes to replace the leaving replica, best first.

    If the replica is lost and there are two candidates, a log replica goes to the second and the full replica later
    goes to the first.
    """
    nodes = choose(situation, partition, (leaving.replica,), budget.planned)
    if change is not MembershipChange.ZONE:
        return nodes
    taken = {place.zone for place in partition.wanted_voters}
    return [node for node in nodes if situation.topology.nodes[node].zone not in taken]
