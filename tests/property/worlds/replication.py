"""Simulates one partition's replicas in virtual time under random faults, and checks safety after every event.

The seed determines the whole run. Messages are delayed, lost, duplicated and reordered. Nodes freeze, are cut off in
one or both directions, and crash, losing their unflushed records. A machine crash also loses the clock, the applied
state and sometimes the snapshot. Clocks drift as far as `Timing.drift` allows. A failed check raises `ViolationError`.

A *storm* is the period with faults. A *rumour* is a false report that the leader is gone. A *lane* is a leader's
connection to one follower, and carries one Append at a time. A *beat* is a heartbeat.
"""

from collections.abc import Callable
from functools import partial
from heapq import heappop, heappush
from itertools import count
from random import Random

from tests.support.fakes.replication_member import Disk, Installed, Member, Record
from trizone.replication.contact import NodeContact
from trizone.replication.heartbeats import Beat, BeatReply, ConfirmReply, ConfirmRequest, FollowerBeats, LeaderBeats
from trizone.replication.lease import ANY_CLOCK, NEVER, NO_CLOCK
from trizone.replication.membership import Membership
from trizone.replication.messages import MEMBERSHIP, NORMAL, AppendReply, Entry, Message
from trizone.replication.tickets import Ticket, TicketCounter
from trizone.replication.timing import Timing

PARTITION = 7
LANE_TIMEOUT = 0.4
FAULTS = ("crash", "crash", "machine", "cut", "isolate", "freeze", "hand over", "rumour", "rumour")
AT_LEADERS = ("hand over", "rumour")
Content = Message | Beat | BeatReply | ConfirmRequest | ConfirmReply


class ViolationError(AssertionError):
    """A violation of one of replication's safety properties."""


class Node:
    """A simulated node with at most one replica, its own clock, and heartbeats.

    `replica` is the replica's id, or 0 for none. On a `founder`, which holds an initial voter, it equals the node's
    number. `member` is None while the node is down.
    """

    def __init__(self, world: World, number: int, *, founder: bool = True) -> None:
        self.world = world
        self.number = number
        self.replica = number if founder else 0
        self.log_only = False
        self.membership = world.membership
        self.disk = Disk()
        self.peers = [other for other in world.numbers if other != number]
        self.incarnation = 0
        self.member: Member | None = None
        self.frozen_until = 0.0
        self.rate = 1.0
        self.offset = 0.0
        self.epoch_checked = 0
        self.start(new=True)

    @property
    def now(self) -> float:
        """This node's clock."""
        return self.offset + self.rate * self.world.time

    def start(self, *, new: bool = False) -> None:
        """Start a process from the contents of the disk. Do nothing on a node without a replica."""
        world = self.world
        if not self.replica:
            return
        if new or self.offset == NEVER:
            drift = world.timing.drift
            self.rate = world.random.uniform(1 - drift, 1 + drift)
            self.offset = world.random.uniform(0, 1000)
        self.disk.restore()
        self.incarnation += 1
        world.unchecked.add(self.number)
        self.tickets = TicketCounter()
        self.held_reads: list[tuple[Ticket, bool]] = []  # each with whether a later leader had been elected
        self.leads = {peer: LeaderBeats(self.incarnation << 32, None, world.clock, self.tickets) for peer in self.peers}
        self.follows = {peer: FollowerBeats(world.timing, world.random, world.clock) for peer in self.peers}
        self.lane_busy: dict[int, int] = {}
        self.lane_epochs: dict[int, int] = {}
        self.flushing = self.applying = False
        self.timer_at = float("inf")
        self.commit_told = self.commit_checked = 0
        self.member = Member(
            self.replica,
            self.membership,
            world.timing,
            disk=self.disk,
            seed=world.random.getrandbits(32),
            now=self.now,
            restarted_at=NEVER if new else self.now + world.restart_error,
            contact=NodeContact(PARTITION, world.places, self.leads, self.follows),
            memory_bytes=world.memory_bytes,
            log_only=self.log_only,
            committed=lambda position: world.committed[:position],
        )
        self.installing = False
        self.later(world.random.uniform(0, world.timing.beat), self.beat)

    def crash(self, *, machine: bool) -> None:
        """Kill the process. A `machine` crash also loses the applied state and resets the clock."""
        self.member = None
        if machine:
            self.disk.applied = 0
            self.offset = NEVER
            if self.world.may_lose_state(self) and self.world.random.random() < 0.4:
                self.disk.snapshot = 0

    def later(self, delay: float, what: Callable[[], None]) -> None:
        """Schedule `what` in this process. It is dropped if the process ends, and postponed while it is frozen."""
        incarnation = self.incarnation

        def happen() -> None:
            if self.member is None or self.incarnation != incarnation:
                return
            if self.world.time < self.frozen_until:
                self.world.after(self.frozen_until - self.world.time, happen)
                return
            self.world.unchecked.add(self.number)
            what()
            self.after_event()

        self.world.after(delay, happen)

    def beat(self) -> None:
        """Do the periodic work: check the quorum, start overdue elections, send heartbeats, and sometimes trim."""
        member = self.alive()
        world = self.world
        member.perform(member.replica.elections.check_quorum(self.now))
        for peer, beats in self.follows.items():
            if PARTITION in beats.overdue(self.now):
                assert peer != self.number
                member.perform(member.replica.elections.start_election(self.now))
        self.send_beats()
        if world.random.random() < 0.3:
            member.perform(member.replica.sending.probe_installing())
            member.perform(member.replica.sending.send_trim_position(self.now))
        if world.trims and world.random.random() < 0.5:
            self.trim()
        self.later(world.timing.beat / self.rate, self.beat)

    def trim(self) -> None:
        """Make a snapshot, and trim some of the log that it covers."""
        member = self.alive()
        if self.log_only:
            if member.replica.held >= member.replica.first_position:
                member.trim(self.world.random.randint(member.replica.first_position, member.replica.held + 1))
        elif not self.installing and not member.replica.lacks_state and self.disk.applied >= self.disk.first:
            member.trim(self.world.random.randint(self.disk.first, self.disk.applied + 1))

    def fetch_snapshot(self) -> None:
        """Bring a snapshot here from the node that was named, if it can be reached, and begin to install it."""
        member = self.alive()
        self.installing = False
        wanted = member.replica.wanted_snapshot
        asked = member.install
        if wanted is None or asked is None:
            member.install = None
            return
        source = self.world.nodes[self.world.places[asked.source]]
        gone = source.member is None or source.replica != asked.source or source.log_only
        if gone or self.world.is_cut(source.number, self.number):
            member.install = None  # asked for again with the next Append
            return
        assert source.member is not None
        if source.disk.snapshot < wanted and not source.member.replica.lacks_state and not source.installing:
            source.disk.snapshot = source.disk.applied
        if source.disk.snapshot < wanted:
            member.install = None
            return
        self.installing = True
        self.world.installs += 1
        membership = source.member.replica.membership_at(source.disk.snapshot)
        member.begin_install(source.disk.entries[: source.disk.snapshot], membership)

    def finish_install(self) -> None:
        """Replace the applied state with the installed snapshot."""
        self.installing = False
        self.alive().finish_install()

    def hear_rumour(self) -> None:
        """Tell the replica that its leader is gone, and sometimes restart the process right afterwards."""
        member = self.alive()
        member.perform(member.replica.elections.leader_gone(member.replica.epoch, self.now))
        if self.world.random.random() < 0.3:
            self.crash(machine=False)
            self.start()

    def start_election(self) -> None:
        """Start an election without waiting for the timeout."""
        member = self.alive()
        member.perform(member.replica.elections.start_election(self.now))

    def send_beats(self) -> None:
        """Send one heartbeat to each peer."""
        for peer, beats in self.leads.items():
            self.world.send(self.number, peer, beats.beat(self.now))

    def begin_read(self) -> None:
        """Take a ticket if this node serves, and ask all peers to confirm it."""
        replica = self.alive().replica
        if replica.may_begin_read(self.now):
            ticket = self.tickets.take(replica.epoch, replica.last_position)
            self.held_reads.append((ticket, max(self.world.leaders) > replica.epoch))
            for peer, beats in self.leads.items():
                self.world.send(self.number, peer, beats.confirm_request())

    def alive(self) -> Member:
        """Return the member, which must be running."""
        assert self.member is not None
        return self.member

    def receive(self, sender: int, content: Content) -> None:
        """Handle a message from the node `sender`."""
        member = self.alive()
        match content:
            case Beat():
                answer = self.follows[sender].receive(content, self.now, lambda _, epoch: member.replica.follows(epoch))
                self.world.send(self.number, sender, answer.reply)
                for _, epoch, position in answer.commits:
                    member.perform(member.replica.commit_heard(position, epoch))
                for _, epoch in answer.withdrawn:
                    member.perform(member.replica.elections.leader_gone(epoch, self.now))
            case ConfirmRequest():
                if reply := self.follows[sender].confirm(content, lambda _, epoch: member.replica.follows(epoch)):
                    self.world.send(self.number, sender, reply)
            case ConfirmReply():
                self.leads[sender].confirmed(content)
            case BeatReply():
                for _ in self.leads[sender].answered(content, self.now):
                    for peer in member.replica.membership.members:
                        if self.world.places[peer.replica] == sender:
                            member.perform(member.replica.sending.not_followed(peer.replica))
            case _:
                # Real lanes number their batches, so a late reply from an older epoch never passes for this one.
                if isinstance(content, AppendReply) and content.epoch >= self.lane_epochs.get(content.sender, 0):
                    self.lane_busy.pop(content.sender, None)
                member.perform(member.replica.step(content, self.now))

    def after_event(self) -> None:
        """Schedule the disk work that the last event queued, send its messages, and set the timer."""
        member = self.alive()
        world = self.world
        if member.unflushed and not self.flushing:
            self.flushing = True
            self.later(world.flush_time(), self.flush)
        if member.install is not None and not self.installing:
            self.installing = True
            self.later(world.random.uniform(0.01, 1.0), self.fetch_snapshot)
        if (member.to_apply or member.loading) and not self.applying:
            self.applying = True
            self.later(world.random.uniform(0, 0.003), self.apply)
        if world.acknowledge_early:
            early = [record for record in member.unflushed if not isinstance(record, Record)]
            member.unflushed = [record for record in member.unflushed if isinstance(record, Record)]
            member.outbox.extend(early)
        for message in member.sent():
            world.send(self.number, world.places[message.to], message)
        self.pump()
        if any(beats.changed for beats in self.leads.values()):
            self.send_beats()
        if member.replica.role == "leader" and member.replica.commit != self.commit_told:
            self.commit_told = member.replica.commit
            for beats in self.leads.values():
                beats.commit_moved(PARTITION, self.commit_told)
        self.arm()

    def pump(self) -> None:
        """Send the next Append on each free lane."""
        member = self.alive()
        for peer in [each.replica for each in member.replica.membership.members]:
            if peer not in self.lane_busy and member.replica.has_append_for(peer):
                append = member.append_for(peer, self.world.random.choice((1, 200, 1 << 20)))
                if append is not None:
                    token = self.lane_busy[peer] = next(self.world.ties)
                    self.lane_epochs[peer] = append.epoch
                    self.world.send(self.number, self.world.places[peer], append)
                    self.later(LANE_TIMEOUT, partial(self.lane_timeout, peer, token))

    def lane_timeout(self, peer: int, token: int) -> None:
        """Break the lane if the Append that `token` identifies is still unanswered."""
        if self.lane_busy.get(peer) == token:
            del self.lane_busy[peer]
            self.alive().replica.sending.lane_broken(peer)

    def flush(self) -> None:
        """Complete the running flush, and schedule the switch to a snapshot that it made durable."""
        self.flushing = False
        member = self.alive()
        installed = any(isinstance(record, Installed) for record in member.unflushed)
        member.flush()
        if installed:
            self.later(self.world.random.uniform(0.001, 0.2), self.finish_install)

    def apply(self) -> None:
        """Apply the queued entries, and report each to the world."""
        self.applying = False
        member = self.alive()
        member.load(self.world.random.randint(1, 4))
        for entry in member.apply():
            self.world.applied(self, entry)

    def arm(self) -> None:
        """Set the timer for the replica's deadline."""
        deadline = self.alive().replica.deadline()
        if deadline is None or deadline == self.timer_at:
            return
        self.timer_at = deadline
        self.later(max(0.0, (deadline - self.now) / self.rate) + 1e-6, self.tick)

    def tick(self) -> None:
        """Handle the expiry of the timer."""
        self.timer_at = float("inf")
        self.alive().perform(self.alive().replica.tick(self.now))


class World:
    """The whole simulation: nodes, network, event queue, faults, load and safety checks."""

    def __init__(self, seed: int, size: int = 3, timing: Timing | None = None, spares: int = 0) -> None:
        self.seed = seed
        self.random = Random(seed)
        self.timing = timing or Timing()
        self.numbers = list(range(1, size + spares + 1))
        self.membership = Membership(tuple(self.numbers[:size]))
        self.places = {number: number for number in self.membership.voters}
        """The node of every replica that has ever existed."""
        self.time = 0.0
        self.ties = count()
        self.events: list[tuple[float, int, Callable[[], None]]] = []
        self.stormy = True
        self.faults: tuple[str, ...] = FAULTS
        self.acknowledge_early = False
        self.restart_error = 0.0
        self.trims = False
        self.installs = 0
        self.memory_bytes = self.random.choice((300, 1 << 20))
        self.cut: dict[tuple[int, int], float] = {}
        """The time until which each link (sender, receiver) is down."""
        self.leaders: dict[int, int] = {}
        """The replica that led each epoch."""
        self.committed: list[Entry] = []
        self.known: dict[tuple[int, int], tuple[Entry, int]] = {}
        """By position and epoch: the entry first seen there, and the epoch of the entry before it."""
        self.proposed = 0
        self.reads = 0
        self.clock = ANY_CLOCK
        self.confirmed = 0
        """The reads that a majority has confirmed."""
        self.acknowledged = 0
        self.lost_disks: dict[int, Disk] = {}
        """The disks of wiped replicas. They still count as copies, because a wiped replica never votes again."""
        self.unchecked: set[int] = set()
        """The nodes that have run since the last check. No other node's state can have changed."""
        self.nodes: dict[int, Node] = {}
        for number in self.numbers:
            self.nodes[number] = Node(self, number, founder=number <= size)

    def confirm_reads(self) -> None:
        """Restart the nodes on clocks that they do not share, and keep sending strong reads to all of them."""
        self.clock = NO_CLOCK
        for node in self.nodes.values():
            node.start()
        self._send_reads()

    def _send_reads(self) -> None:
        for node in self.nodes.values():
            if node.member is not None:
                node.later(0.0, node.begin_read)
        self.after(self.random.uniform(0.0, 0.05), self._send_reads)

    # Running

    def after(self, delay: float, what: Callable[[], None]) -> None:
        """Schedule `what` in `delay` seconds. Events with equal times run in the order of scheduling."""
        heappush(self.events, (self.time + delay, next(self.ties), what))

    def run(self, duration: float, check: bool = True) -> None:
        """Run the events of the next `duration` seconds. With `check`, check safety after each."""
        end = self.time + duration
        while self.events and self.events[0][0] <= end:
            self.time, _, what = heappop(self.events)
            what()
            if check:
                self.check()
        self.time = end

    def flush_time(self) -> float:
        """Draw the duration of one flush, in seconds."""
        slow = self.stormy and self.random.random() < 0.05
        return self.random.uniform(0.1, 0.5) if slow else self.random.uniform(0.0005, 0.005)

    def is_cut(self, sender: int, to: int) -> bool:
        """Return whether the link from `sender` to `to` is down."""
        return self.cut.get((sender, to), 0.0) > self.time

    def may_lose_state(self, victim: Node) -> bool:
        """Return whether `victim` may lose both its state and its snapshot. Only one node at a time may lack both."""
        return self.trims and all(
            max(node.disk.applied, node.disk.snapshot) >= node.disk.first - 1
            for node in self.nodes.values()
            if node is not victim and node.replica and not node.log_only
        )

    def send(self, sender: int, to: int, content: Content) -> None:
        """Send a message. During a storm it may be lost, duplicated or delayed."""
        copies = 1
        if self.stormy:
            if self.is_cut(sender, to) or self.random.random() < 0.03:
                return
            if self.random.random() < 0.03:
                copies = 2
        incarnation = self.nodes[to].incarnation
        for _ in range(copies):
            late = self.stormy and self.random.random() < 0.05
            delay = self.random.uniform(0.05, 1.0) if late else self.random.uniform(0.0002, 0.004)
            self.after(delay, lambda: self.arrive(sender, to, incarnation, content))

    def arrive(self, sender: int, to: int, incarnation: int, content: Content) -> None:
        """Deliver a message, unless its receiver has crashed since it was sent."""
        node = self.nodes[to]
        if node.member is not None and node.incarnation == incarnation:
            node.later(0.0, lambda: node.receive(sender, content))

    # What goes wrong, and the load

    def storm(self) -> None:
        """Inject one random fault and schedule the next, until `heal` is called."""
        if not self.stormy:
            return
        leading = self._leading_nodes()
        fault = self.random.choice(self.faults)
        node = self.random.choice(leading if leading and fault in AT_LEADERS else [*self.nodes.values(), *leading])
        length = self.random.uniform(0.02, 2.0)
        if fault in ("crash", "machine"):
            node.crash(machine=fault == "machine")
            self.after(self.random.choice((0.01, 0.2, length)), lambda: self.restart(node))
        elif fault == "cut":
            self.cut[node.number, self.random.choice(node.peers)] = self.time + length
        elif fault == "isolate":
            for peer in node.peers:
                self.cut[node.number, peer] = self.cut[peer, node.number] = self.time + length
        elif fault == "freeze":
            node.frozen_until = self.time + length
        elif fault in AT_LEADERS and node.member is not None and node.member.replica.role == "leader":
            to = self.random.choice(
                [voter for voter in node.member.replica.elections.successors if voter != node.replica] or [0]
            )
            if to and self.random.random() < 0.7:
                self.cut[self.places[to], node.number] = self.time + length
            if to and fault == "hand over":
                node.later(0.0, lambda: self._hand_over(node, to))
            elif to:
                self._rumour(self.places[to])
        self.after(self.random.uniform(0.1, 1.2), self.storm)

    def _hand_over(self, node: Node, to: int) -> None:
        member = node.alive()
        if member.replica.role == "leader" and to in member.replica.elections.successors:
            member.perform(member.replica.elections.hand_over(to, node.now))

    def _rumour(self, candidate: int) -> None:
        """Tell the followers that their leader is gone, and make one campaign. Only leases then prevent stale reads."""
        for node in self.nodes.values():
            if node.member is not None and node.member.replica.role == "follower":
                node.later(0.0, node.hear_rumour)
        self.after(0.001, lambda: self.nodes[candidate].later(0.0, self.nodes[candidate].start_election))

    def _leading_nodes(self) -> list[Node]:
        return [node for node in self.nodes.values() if node.member and node.member.replica.role == "leader"]

    def restart(self, node: Node) -> None:
        """Start the node if it is down."""
        if node.member is None:
            node.start()

    def heal(self) -> None:
        """End the faults, and resume or restart every node."""
        self.stormy = False
        for node in self.nodes.values():
            node.frozen_until = 0.0
            self.restart(node)

    def load(self) -> None:
        """Propose writes on every replica that believes it leads, even a deposed one, and schedule the next round."""
        for node in self.nodes.values():
            if node.member is not None and node.member.replica.may_write():
                node.later(0.0, partial(self._propose, node))
        self.after(self.random.uniform(0.005, 0.06), self.load)

    def _propose(self, node: Node) -> None:
        member = node.alive()
        if member.replica.may_write():
            payloads = []
            for _ in range(self.random.randint(1, 3)):
                self.proposed += 1
                payloads.append(b"%d" % self.proposed)
            member.perform(member.replica.propose(payloads, node.now))

    def epochs(self) -> set[int]:
        """Return the current epochs of the running members."""
        return {node.member.replica.epoch for node in self.members() if node.member is not None}

    def members(self) -> list[Node]:
        """Return the running nodes of the newest membership that is known to be committed."""
        replicas = [node.member.replica for node in self.nodes.values() if node.member is not None]
        known = [replica.membership for replica in replicas if replica.membership_committed]
        newest = max(known, key=lambda membership: membership.version)
        return [node for node in self.nodes.values() if newest.member(node.replica) and node.member is not None]

    # What must hold

    def fail(self, text: str) -> None:
        """Raise `ViolationError` with the seed and the time."""
        raise ViolationError(f"seed {self.seed}, time {self.time:.4f}: {text}")

    def applied(self, node: Node, entry: Entry) -> None:
        """Count an applied entry as acknowledged to the client, if a leader applied a command of its own epoch."""
        replica = node.alive().replica
        if replica.role == "leader" and (entry.epoch, entry.kind) == (replica.epoch, NORMAL):
            self.acknowledged = max(self.acknowledged, entry.position)

    def check(self) -> None:
        """Check the nodes that have run since the last check, and all leases."""
        while self.unchecked:
            node = self.nodes[self.unchecked.pop()]
            if node.member is not None:
                self._check_node(node, node.member)
        self._check_leases()

    def _check_node(self, node: Node, member: Member) -> None:
        """Check the node's right to its role, and its log against all that was committed. Record its new commits."""
        replica = member.replica
        if replica.role == "leader" and self.leaders.setdefault(replica.epoch, node.replica) != node.replica:
            self.fail(f"epoch {replica.epoch} has two leaders")
        if replica.log_only and (replica.may_write() or replica.may_read(node.now)):
            self.fail(f"node {node.number} serves without a state")
        if node.disk.applied > len(node.disk.entries):
            self.fail(f"node {node.number} applied what its disk does not hold")
        if replica.lacks_state and replica.role == "leader":
            self.fail(f"node {node.number} leads without its state")
        self._check_log(member)
        self._check_held_reads(node, member)
        for entry in member.log[len(self.committed) : replica.commit]:
            self.committed.append(entry)
            self._check_majority(entry, replica.membership)
            if entry.kind == MEMBERSHIP:
                self._check_majority(entry, Membership.decode(entry.payload))
        seen = slice(node.commit_checked, replica.commit)
        if replica.commit > len(member.log) or member.log[seen] != self.committed[seen]:
            self.fail(f"node {node.number} has another committed log")
        node.commit_checked = replica.commit
        if replica.role == "leader" and replica.epoch > node.epoch_checked:
            node.epoch_checked = replica.epoch
            if node.replica not in replica.membership.replicas():
                self.fail(f"node {node.number} was elected without being a voter")
            if replica.epoch == max(self.leaders) and member.log[: len(self.committed)] != self.committed:
                self.fail(f"leader {node.number} of epoch {replica.epoch} lacks committed entries")

    def _check_held_reads(self, node: Node, member: Member) -> None:
        """Check that no read is confirmed that began after a later leader's election. Forget the confirmed ones."""
        held, node.held_reads = node.held_reads, []
        for ticket, is_stale in held:
            if member.replica.is_confirmed(ticket):
                self.confirmed += 1
                if is_stale:
                    self.fail(f"node {node.number} confirms a read after a later leader's election")
            elif member.replica.may_await(ticket, node.now):
                node.held_reads.append((ticket, is_stale))

    def _check_log(self, member: Member) -> None:
        """Check Raft's log matching: position and epoch determine an entry, and the epoch of the one before it."""
        for entry in reversed(member.log[-8:]):
            before = member.log[entry.position - 2].epoch if entry.position > 1 else 0
            if self.known.setdefault((entry.position, entry.epoch), (entry, before)) != (entry, before):
                self.fail(f"two entries at position {entry.position} of epoch {entry.epoch}")

    def _check_majority(self, entry: Entry, membership: Membership) -> None:
        """Check that a committed entry is on the disks of a majority of each set of voters."""
        index = entry.position - 1
        disks = {**self.lost_disks, **{node.replica: node.disk for node in self.nodes.values()}}
        holders = [replica for replica, disk in disks.items() if disk.entries[index : index + 1] == [entry]]
        for voters in membership.sets():
            if 2 * sum(voter in holders for voter in voters) <= len(voters):
                self.fail(f"position {entry.position} is committed and on the disks of {holders} only, of {voters}")

    def _check_leases(self) -> None:
        """Check that a replica that may read has every acknowledged write, and that no newer leader may write."""
        members = [(node, node.member.replica) for node in self.nodes.values() if node.member is not None]
        for node, replica in members:
            if not replica.may_read(node.now):
                continue
            self.reads += 1
            if replica.applied < self.acknowledged:
                self.fail(f"node {node.number} may read at {replica.applied} of {self.acknowledged}")
            for other, newer in members:
                if newer.epoch > replica.epoch and newer.may_write():
                    self.fail(f"node {node.number} may read while node {other.number} may write")


STORM = 12.0


def storm(seed: int, size: int, prepare: Callable[[World], None] = lambda _: None) -> World:
    """Run a new world under load and faults for `STORM` seconds, and return it. Raises ViolationError."""
    world = World(seed, size)
    prepare(world)
    world.after(0.0, world.load)
    world.after(1.0, world.storm)
    world.run(STORM)
    return world


def world_with(**attributes: object) -> Callable[[World], None]:
    """Return a preparation for `storm` that sets attributes of its world, such as the kinds of faults."""

    def prepare(world: World) -> None:
        for name, value in attributes.items():
            assert hasattr(world, name), name
            setattr(world, name, value)

    return prepare
