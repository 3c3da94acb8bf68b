"""Group formation for auto-admin: discovery, joining, heartbeats and the replacement of lost members.

Auto-admin's processes, its *members*, replicate the catalog in one Raft *group*. The service calls `load` and then
`start`, and routes the other members' calls to `answer`. founding.py makes the decisions.

`member.core` is the Raft state machine, or None while the member has no group or is reloading. It does no I/O, and
returns effects for `member.perform`. An *epoch* is Raft's term, a *position* its index, and a *beat* a heartbeat. A
member's *replica* id is random, and new after the loss of its disk; 0 means unknown. Its *incarnation* counts its
starts. In the *roll call* (attester.py), members compare counts of their flushes to detect a disk that has lost writes.
"""

import asyncio
import logging
from contextlib import suppress

import msgspec

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.consensus.diagnosis import why_no_leader
from trizone.autoadmin.consensus.founding import Join, MemberInfo, founding, join, next_change
from trizone.autoadmin.consensus.member import CHECKS_PER_BEAT, FULL_RETRY_INTERVAL_S, AdminMember, Machine, NotLeader
from trizone.autoadmin.consensus.member_poll import MemberPoll
from trizone.autoadmin.consensus.peers import Peer
from trizone.autoadmin.consensus.records import MemberRecord
from trizone.autoadmin.consensus.state import StateError
from trizone.autoadmin.consensus.wire import (
    PARTITION,
    beat_from_wire,
    beat_reply_to_wire,
    change_to_wire,
    decode_change,
    encode_change,
    message_of,
    put_answer,
)
from trizone.cluster.catalog.recoveries import AHEAD
from trizone.cluster.catalog.topology import UpdateRefused
from trizone.cluster.features import SUPPORTED_LEVEL, Feature, check_level
from trizone.cluster.ids import random_id
from trizone.cluster.wire import admin_pb2, members_pb2
from trizone.replication.heartbeats import beat_interval
from trizone.replication.membership import UNKNOWN, Member
from trizone.replication.messages import NORMAL, AppendReply, VoteReply, is_binding_vote
from trizone.replication.node.pacing import Lateness
from trizone.replication.replica import Replica

POLL_INTERVAL_S = 0.2
"""Polling interval while this member has no group."""
HELLO_SECONDS = 1.0
"""How often a member that does not lead asks who the others are."""
PRESENT_SECONDS = 3.0
"""A member counts as absent after this much silence. No member is replaced while one is absent."""
LEADERLESS_SECONDS, REPEAT_SECONDS = 5.0, 60.0
"""How long a member is leaderless before it logs the cause, and how often it repeats the message."""
FOREIGN_GROUPS_MAX = 100  # foreign groups that are logged
_GROUP_BYTES = 8

_log = logging.getLogger(__name__)


class Gathering:
    """Brings `member` into its group and keeps it there."""

    def __init__(self, member: AdminMember, machine: Machine) -> None:
        self._member = member
        self._machine = machine
        self._beats_seen: dict[int, int] = {}  # by sender: the sequence number of its latest beat
        self._foreign_groups: dict[str, None] = {}
        self._written = (0, 0.0)  # the log's flush count, and when the log was last seen idle or advancing
        self._installers_asked = 0.0  # when the peers that need a snapshot were last probed
        self._present_s = PRESENT_SECONDS * member.timing.scale
        self._lateness = Lateness(member.timing)  # extends timeouts after a stall of this process

    async def load(self) -> None:
        """Load the durable state and establish this member's identity. Raises StateError and TooOldError."""
        member = self._member
        stored = await member.log.load()
        record = stored.member or MemberRecord(member.cluster_id, random_id(member.random))
        for entry in stored.entries:  # the saved catalog, which was checked as it was read, lags behind the log
            if entry.kind == NORMAL and entry.position > record.applied:
                check_level(members_pb2.Change.FromString(entry.payload).update.required_level)
        owner = stored.catalog.topology.cluster_id if stored.catalog is not None else record.cluster_id
        if owner != member.cluster_id:
            raise StateError(
                f"The data directory belongs to cluster {owner}, "
                f"and this auto-admin was started for cluster {member.cluster_id}."
            )
        if not record.group and not member.peers:  # a sole member founds a group alone, and any others join it later
            record = self._in_group(record, Join(self._new_group(), founding([record.replica])))
        if wait_s := member.timing.wait_after_restart(record.lease):
            await asyncio.sleep(wait_s)
        record = msgspec.structs.replace(record, incarnation=record.incarnation + 1, lease=member.timing.lease)
        member.attester = member.new_attester(record)
        await self._write(record)
        member.restored(stored.catalog)
        if member.record.group:
            member.open(restarted=member.record.incarnation > 1)

    async def _write(self, record: MemberRecord) -> None:
        """Persist this member's identity. On a full disk, wait for space."""
        told = False
        while True:
            self._member.log.identify(record)
            try:
                await self._member.log.write()
                return
            except OSError as error:
                if not told:
                    _log.error("the state cannot be written (%s): this member takes part once it can be", error)
                told = True
                await asyncio.sleep(FULL_RETRY_INTERVAL_S)

    def start(self) -> None:
        """Start discovery and heartbeats, which run until the member stops."""
        self._member.start_work(self._run_beats())
        if self._member.peers:
            self._member.start_work(self._log_missing_leader())
        if not self._member.record.group:
            self._member.start_work(self._find_group())

    # --- the group ---

    def _new_group(self) -> str:
        return self._member.random.bytes(_GROUP_BYTES).hex()

    def _in_group(self, record: MemberRecord, found: Join) -> MemberRecord:
        membership = b"" if found.membership == UNKNOWN else found.membership.encode()
        return msgspec.structs.replace(record, group=found.group, membership=membership)

    async def _find_group(self) -> None:
        """Poll all other members until there is a group to join."""
        member = self._member
        while True:
            answers = await asyncio.gather(*(self._ask(peer) for peer in member.peers))
            if member.core is not None:  # a recovery has founded one
                return
            found = join(member.record.replica, answers, self._new_group())
            if found is not None:
                member.log.identify(self._in_group(member.record, found))
                if await member.log.flushed():
                    break
            await asyncio.sleep(POLL_INTERVAL_S)
        _log.info("this member is of group %s now, as replica %d", found.group, member.record.replica)
        member.open(restarted=False)

    async def _ask(self, peer: Peer) -> MemberInfo | None:
        if not await peer.ask() or not peer.replica:
            return None
        return _last_answer(peer)

    @property
    def follows(self) -> bool:
        """Whether another member leads and has sent a heartbeat lately."""
        member = self._member
        beats = None if member.core is None else member.contact.follows.get(member.core.leader)
        return beats is not None and member.clock.boottime() - beats.answered_at(PARTITION) <= self._present_s

    async def _log_missing_leader(self) -> None:
        member = self._member
        led_at, logged_at, logged = member.clock.boottime(), 0.0, ""
        while True:
            await asyncio.sleep(HELLO_SECONDS)
            now = member.clock.boottime()
            if member.serving or self.follows:
                if logged:
                    _log.info("auto-admin has a leader again")
                led_at, logged = now, ""
            elif now - led_at >= LEADERLESS_SECONDS:
                others = {peer.address: await self._ask(peer) for peer in member.peers}
                cause = why_no_leader(self._identity(), others, member.awaited_addresses)
                if cause != logged or now - logged_at >= REPEAT_SECONDS:
                    _log.warning("auto-admin has no leader: %s", cause)
                    logged, logged_at = cause, now

    def _identity(self) -> MemberInfo:
        record, core, log = self._member.record, self._member.core, self._member.log
        log_end = log.epoch_at(log.last_position), log.last_position
        if core is None:
            return MemberInfo(record.replica, record.group, record.epoch, record.membership, *log_end)
        return MemberInfo(record.replica, record.group, core.epoch, core.membership.encode(), *log_end)

    # --- after the loss of a majority ---

    async def poll(self) -> MemberPoll:
        """Ask all other members. One that has answered lately counts as running."""
        peers = self._member.peers
        await asyncio.gather(*(peer.ask() for peer in peers))
        since = self._member.clock.boottime() - self._present_s
        others = {peer.address: _last_answer(peer) if peer.heard_at >= since else None for peer in peers}
        return MemberPoll(self._identity(), others)

    def logged_catalog(self) -> Catalog:
        """Return the catalog as of the log's end. Without a leader, a restarted member applies none of its log."""
        catalog, core = self._machine.catalog, self._member.core
        for entry in self._member.log.entries:
            if core is not None and entry.position > core.applied and entry.kind == NORMAL:
                change = decode_change(entry.payload)
                with suppress(UpdateRefused):
                    catalog = catalog.after(change)
        return catalog

    async def continue_alone(self, poll: MemberPoll, change: CatalogChange) -> None:
        """Become the only voter, with `change` at the end of the log, in one write. Raises NotLeader and OSError."""
        member, own = self._member, self._member.record.replica
        if not member.record.group:
            member.log.identify(self._in_group(member.record, Join(self._new_group(), founding([own]))))
            member.open(restarted=False)
        core = member.core
        if core is None or core.lacks_state:
            raise NotLeader
        version, epoch = poll.membership.version + AHEAD, max(each.epoch for each in poll.answers) + AHEAD
        payloads = [encode_change(change)]
        member.perform(core.reconfiguration.force(Member(own, own), version, epoch, payloads, member.clock.boottime()))
        if not await member.log.flushed():
            raise OSError("its state cannot be written")

    # --- time ---

    async def _run_beats(self) -> None:
        """Send heartbeats, and detect silent leaders and lost members, until cancelled."""
        member, check = self._member, 0
        interval, now = member.timing.beat / CHECKS_PER_BEAT, member.clock.boottime()
        while True:
            if member.timing.scale > 1:
                interval = beat_interval(member.timing, member.contact.leads.values()) / CHECKS_PER_BEAT
            await asyncio.sleep(interval)
            check = (check + 1) % CHECKS_PER_BEAT
            due, now = now + interval, member.clock.boottime()
            self._lateness.timer_fired(now - due, now)
            if check == 0 and member.core is not None:
                self._keep_partners(member.core, now)
                if member.core.role == "leader":
                    member.beat()
                    self._look_after(member.core, now)
                else:
                    for peer in member.peers:
                        if now - peer.heard_at >= HELLO_SECONDS:
                            peer.beat(None)  # only polls its identity
            for beats in list(member.contact.follows.values()):
                if beats.overdue(now - self._lateness.stalled(now)) and member.core is not None:
                    member.perform(member.core.elections.start_election(now))

    def _keep_partners(self, core: Replica, now: float) -> None:
        """Review who is out, and stop waiting for a member that has lost data, or whose address another has taken."""
        member, attester = self._member, self._member.attester
        attester.is_ticking = bool(member.peers) and self._machine.catalog.topology.required_level >= Feature.PARTNERS
        attester.review(core, now)
        awaited = attester.awaited(now)
        if awaited and (awaited <= attester.roll_call.behind or not member.awaited_addresses):
            member.go_on_without_awaited()

    def _look_after(self, core: Replica, now: float) -> None:
        """The leader's checks at each heartbeat."""
        member = self._member
        member.perform(core.elections.check_quorum(now, self._lateness.stalled(now)))
        if core.role == "leader" and self._hangs(now):
            member.hand_over()
        if now - self._installers_asked >= HELLO_SECONDS:
            self._installers_asked = now
            member.perform(core.sending.probe_installing())
        self._exchange(core, now)

    def _hangs(self, now: float) -> bool:
        """Whether the write under way has taken too long."""
        log = self._member.log
        if not log.writing or self._written[0] != log.flushes:
            self._written = (log.flushes, now)
        return now - self._written[1] > self._member.timing.flush_hang + self._lateness.stalled(now)

    def _exchange(self, core: Replica, now: float) -> None:
        """Propose the next membership change, if every address answers."""
        member = self._member
        if not core.reconfiguration.may_change():
            return
        for peer in member.peers:
            if not peer.replica or now - peer.heard_at > self._present_s or peer.group not in ("", member.record.group):
                return
        present = {member.record.replica, *(peer.replica for peer in member.peers)}
        if len(present) <= len(member.peers):  # two addresses have answered with the same replica id
            return
        matched = [peer for peer in core.membership.learners if (core.match_of(peer) or 0) >= core.commit]
        step = next_change(core.membership, present, matched)
        if step is not None:
            _log.info("the members change: %s", step)
            try:
                member.perform(core.reconfiguration.change(step, now))
            except ValueError as error:  # for example, a learner has not answered yet
                _log.debug("not now: %s", error)

    # --- requests from other members ---

    async def answer(self, message: bytes) -> bytes:
        """Member/Step: handle a message for this replica. Every caller in the cluster gets this member's identity."""
        member = self._member
        frame = members_pb2.Frame.FromString(message)
        if frame.cluster_id != member.cluster_id:
            return members_pb2.Reply().SerializeToString()
        required = self._machine.catalog.topology.required_level
        content = members_pb2.Reply(supported_level=SUPPORTED_LEVEL, required_level=required)
        group, own = member.record.group, member.record.replica
        known = self._foreign_groups
        if (
            frame.group
            and group
            and frame.group != group
            and frame.group not in known
            and len(known) < FOREIGN_GROUPS_MAX
        ):
            known[frame.group] = None
            _log.error(
                "replica %d is of group %s, and this member of %s: the members were founded twice; of one group, move "
                "the folders named state away",
                frame.from_replica,
                frame.group,
                group,
            )
        addressed = frame.group and frame.group == group and frame.to_replica == own
        roll_call = member.attester.roll_call
        # Flush counts (the field `stamp`) for another replica at this address say nothing about this one.
        is_trusted = frame.to_replica in (0, own) and member.attester.hear(frame.from_replica, frame.stamp)
        is_trusted = is_trusted and frame.supported_level >= required  # and the sender's version is new enough
        if addressed and is_trusted and member.core is not None and member.attester.admits(member.core):
            await self._answer(frame, member.core, content)
        content.stamp = roll_call.flush_counts(frame.from_replica)
        content.MergeFrom(members_pb2.Reply(**vars(self._identity())))
        return content.SerializeToString()

    async def _answer(self, frame: members_pb2.Frame, core: Replica, reply: members_pb2.Reply) -> None:
        match frame.WhichOneof("content"):
            case "beat":
                self._answer_beat(frame, core, reply)
            case "snapshot":
                self._answer_snapshot(frame.snapshot, core, reply)
            case None:
                pass
            case _:
                await self._step(frame, core, reply)

    async def _step(self, frame: members_pb2.Frame, core: Replica, reply: members_pb2.Reply) -> None:
        """Pass a Raft message to the core, and put its answer into `reply`, after the flush if it needs one."""
        member, message = self._member, message_of(frame)
        assert message is not None
        member.attester.has_heard_votes |= is_binding_vote(message)
        effects = core.step(message, member.clock.boottime())
        member.perform(effects)
        for answer in effects.send_at_once:
            if isinstance(answer, VoteReply):
                put_answer(reply, answer)
        late = [answer for answer in effects.send_after_flush if isinstance(answer, VoteReply | AppendReply)]
        if late and await member.log.flushed():
            put_answer(reply, late[0])

    def _answer_beat(self, frame: members_pb2.Frame, core: Replica, reply: members_pb2.Reply) -> None:
        member, now, sender = self._member, self._member.clock.boottime(), frame.from_replica
        if frame.beat.sequence <= self._beats_seen.get(sender, -1):
            return  # an older call that was late
        self._beats_seen[sender] = frame.beat.sequence
        beat = beat_from_wire(frame.beat)
        received = member.know(sender).receive(beat, now, lambda _partition, epoch: core.follows(epoch))
        reply.beat.CopyFrom(beat_reply_to_wire(received.reply))
        member.attester.adopt(core, sender, frame.out)
        for _, epoch, position in received.commits:
            member.perform(core.commit_heard(position, epoch))
        for _, epoch in received.withdrawn:  # the sender no longer leads in that epoch
            member.perform(core.elections.leader_gone(epoch, now))

    def _answer_snapshot(self, request: members_pb2.SnapshotRequest, core: Replica, reply: members_pb2.Reply) -> None:
        if core.lacks_state or core.applied < request.position:
            return
        catalog, position = self._machine.catalog, core.applied
        reply.snapshot.position = position
        reply.snapshot.epoch = self._member.log.epoch_at(position)
        reply.snapshot.membership = core.membership_at(position).encode()
        reply.snapshot.catalog.CopyFrom(change_to_wire(CatalogChange(catalog.topology.full(), catalog.counters)))

    def status(self) -> admin_pb2.MemberRecord:
        """This member as it sees itself."""
        record, core = self._member.record, self._member.core
        if core is None:
            return admin_pb2.MemberRecord(replica=record.replica, role="waiting")
        votes = record.replica in core.membership.replicas()
        return admin_pb2.MemberRecord(
            replica=record.replica,
            role=core.role if votes else "learner",
            epoch=core.epoch,
            leader=core.leader,
            voters=core.membership.voters,
            position=core.last_position,
            applied=core.applied,
            serving=core.may_write(),
            awaited_members=self._member.awaited_addresses,
        )


def _last_answer(peer: Peer) -> MemberInfo:
    return MemberInfo(peer.replica, peer.group, peer.epoch, peer.membership, *peer.log_end)
