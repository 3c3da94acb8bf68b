"""Extends the simulation in `worlds.replication` with random membership changes.

Full and log-only replicas are added on spare nodes, and promoted with or without replacing a voter. Any voter may be
removed, including the leader. A removed replica keeps running until it is wiped at a random time. A voter's disk may
also be lost for good, provided that every set of voters that may be in force keeps a majority.
"""

from collections.abc import Callable
from functools import lru_cache, partial
from itertools import count

from tests.property.worlds.replication import FAULTS, Node, World
from tests.support.fakes.replication_member import Disk
from tests.support.fakes.replication_member import Member as MemberShell
from trizone.replication.changes import AddLearner, Change, Promote, RemoveLearner
from trizone.replication.membership import UNKNOWN, Member, Membership
from trizone.replication.messages import MEMBERSHIP

MEMBERSHIP_FAULTS = (*FAULTS, "lose")
VOTERS_MAX = 4
_encoded = lru_cache(Membership.encode)


class MembershipWorld(World):
    """A simulation with `size` initial voters and two spare nodes.

    `joined` holds the promoted replicas, and `log_replicas` those that keep only a log. `lost` counts lost disks.
    """

    def __init__(self, seed: int, size: int = 3) -> None:
        super().__init__(seed, size, spares=2)
        self.faults = MEMBERSHIP_FAULTS
        self.fresh = count(100)
        self.awaited: dict[int, int] = {}
        """Node → replica that is to be opened there once the one that lingers is dropped."""
        self.voters_max = max(VOTERS_MAX, size)
        self.joined: set[int] = set()
        self.log_replicas: set[int] = set()
        self.lost = 0
        self.committed_membership = self.membership
        self.after(0.5, self.reshape)

    # What is changed

    def reshape(self) -> None:
        """Let each leader try a membership change, perhaps wipe removed replicas, and schedule the next round."""
        if not self.stormy:
            return
        for node in self.nodes.values():
            if node.member is not None and node.member.replica.reconfiguration.may_change():
                node.later(0.0, partial(self._change, node))
        self._drop_someone()
        self.after(self.random.uniform(0.05, 0.5), self.reshape)

    def _change(self, node: Node) -> None:
        replica = node.alive().replica
        if not replica.reconfiguration.may_change():
            return
        change = self._choose(node)
        if change is not None:
            node.alive().perform(replica.reconfiguration.change(change, node.now))

    def _choose(self, node: Node) -> Change | None:
        """Draw the next membership change for the leader on `node`, or None."""
        replica = node.alive().replica
        membership = replica.membership
        random = self.random
        ready = [
            learner for learner in membership.learners if self._is_ready(replica.match_of(learner), replica.commit)
        ]
        if ready and random.random() < 0.8:
            return self._promotion(membership, random.choice(ready))
        if membership.learners and random.random() < 0.1:
            return RemoveLearner(random.choice(membership.learners))
        # Where states get lost, two voters could not elect anybody.
        if len(membership.voters) > (3 if self.trims else 2) and random.random() < 0.1:
            return self._promotion(membership, 0)
        if len(membership.learners) < 2:
            return self._open(membership)
        return None

    def _is_ready(self, match: int | None, commit: int) -> bool:
        """Return whether a learner has caught up far enough to be promoted."""
        return bool(match) and (match or 0) >= commit - 20

    def _promotion(self, membership: Membership, learner: int) -> Change | None:
        """Draw a change that promotes `learner` (0 for none), removes a voter, or does both.

        Return None if it would leave fewer than two full voters, or no majority, with their disks.
        """
        voters = list(membership.voters)
        alive = {node.replica for node in self.nodes.values()}
        gone = [voter for voter in voters if voter not in alive]
        if not learner or len(voters) >= self.voters_max or self.random.random() < 0.6:
            voters.remove(self.random.choice(gone or voters))
        if learner:
            voters.append(learner)
        full = [voter for voter in voters if not membership.is_log_only(voter) and voter in alive]
        if len(full) < 2 or 2 * len([voter for voter in voters if voter in alive]) <= len(voters):
            return None
        if learner:
            self.joined.add(learner)
        return Promote(tuple(voters))

    def _open(self, membership: Membership) -> Change | None:
        """Return a change that adds a learner on a spare node, or None if no node is free.

        The learner usually starts at once. Sometimes it waits for a removed replica to be wiped, or never starts.
        """
        taken = {self.places[member.replica] for member in membership.members}
        free = [node for node in self.nodes.values() if node.number not in taken and node.number not in self.awaited]
        free = [node for node in free if not node.replica or self.random.random() < 0.3]
        if not free:
            return None
        node = self.random.choice(free)
        member = next(self.fresh)
        log_only = self.random.random() < 0.3
        self.places[member] = node.number
        if log_only:
            self.log_replicas.add(member)
        if node.replica:
            self.awaited[node.number] = member
        elif self.random.random() < 0.9:
            self._begin(node, member)
        return AddLearner(Member(member, node.number, log_only))

    def _begin(self, node: Node, replica: int) -> None:
        """Start an empty replica on the node."""
        node.replica = replica
        node.log_only = replica in self.log_replicas
        node.membership = UNKNOWN
        node.disk = Disk()
        node.commit_checked = node.epoch_checked = 0
        node.start(new=True)

    def _begin_awaited(self, node: Node) -> None:
        """Start the replica that waited for this node.

        The node stays reserved until now, so that no other replica starts there and has its disk overwritten.
        """
        self._begin(node, self.awaited.pop(node.number))

    # What goes for good

    def _wipe(self, node: Node) -> None:
        """Remove the node's replica and its data, and schedule the start of any replica that waits for the node."""
        self.lost_disks[node.replica] = node.disk
        node.member = None
        node.replica = 0
        node.disk = Disk()
        if node.number in self.awaited:
            self.after(self.random.uniform(0.1, 1.0), partial(self._begin_awaited, node))

    def _drop_someone(self) -> None:
        """Wipe at random the replicas that the latest committed membership omits, unless they know a newer one."""
        for node in self.nodes.values():
            if node.member is not None and node.member.replica.membership_committed:
                membership = node.member.replica.membership
                if membership.version > self.committed_membership.version and not membership.joint:
                    self.committed_membership = membership
        latest = self.committed_membership
        for node in self.nodes.values():
            if node.member is None or self.random.random() < 0.9 or latest.member(node.replica):
                continue
            own = node.member.replica.membership
            if own.version <= latest.version and own is not UNKNOWN:
                self._wipe(node)

    def _check_node(self, node: Node, member: MemberShell) -> None:
        super()._check_node(node, member)
        history = member.replica.history
        if history.position >= member.replica.first_position:
            entry = member.log[history.position - 1] if history.position <= len(member.log) else None
            if entry is None or entry.kind != MEMBERSHIP or entry.payload != _encoded(history.current):
                self.fail(f"node {node.number} has a membership that its log does not hold")

    def storm(self) -> None:
        """Inject one random fault, and occasionally destroy a disk as well."""
        if self.stormy and "lose" in self.faults and self.random.random() < 0.06:
            node = self.random.choice(list(self.nodes.values()))
            if node.replica and self._may_be_lost(node.replica):
                self.lost += 1
                self._wipe(node)
        super().storm()

    def _sets(self) -> list[tuple[int, ...]]:
        """Return the sets of voters of the latest committed membership, and of newer ones on running replicas."""
        known = [node.member.replica.membership for node in self.nodes.values() if node.member is not None]
        return [
            voters
            for membership in (self.committed_membership, *known)
            if membership.version >= self.committed_membership.version
            for voters in membership.sets()
        ]

    def may_lose_state(self, victim: Node) -> bool:
        """Also require that no voter is lost for good, because a replica without its state cannot campaign."""
        there = {node.replica for node in self.nodes.values()}
        return super().may_lose_state(victim) and all(there.issuperset(voters) for voters in self._sets())

    def _may_be_lost(self, replica: int) -> bool:
        """Return whether every set of voters would keep a majority and two intact full replicas without `replica`."""
        replicas = [node for node in self.nodes.values() if node.replica]
        if any(
            node.member is None or node.disk.applied < node.disk.first - 1 for node in replicas if not node.log_only
        ):
            return False  # nobody can tell what one that is down knows
        left = {node.replica for node in replicas} - {replica}
        full = {node.replica for node in replicas if not node.log_only} - {replica}
        return all(
            2 * len(left.intersection(voters)) > len(voters) and len(full.intersection(voters)) > 1
            for voters in self._sets()
        )


STORM = 20.0


def storm(seed: int, size: int, prepare: Callable[[MembershipWorld], None] = lambda _: None) -> MembershipWorld:
    """Run a new world under load, faults and changes for `STORM` seconds, and return it. Raises ViolationError."""
    world = MembershipWorld(seed, size)
    prepare(world)
    world.after(0.0, world.load)
    world.after(1.0, world.storm)
    world.run(STORM)
    return world
