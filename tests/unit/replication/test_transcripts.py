"""Replays the transcripts in tests/data/replication on three replicas, and compares the output with the recorded one.

A transcript consists of blocks: commands, a line of dashes, and their output. `--` begins a comment. Run with REWRITE=1
to record the current output, then review the diff. A *lane* is a leader's connection to one follower, and carries one
Append at a time. In these commands, N, M, A and B are replicas:

    stand N                   fire N's election timer
    deliver [A>B] [KIND]      deliver messages (only of that link or kind) until none is left
    drop [A>B] [KIND]         lose such messages, which breaks their lane
    flush [N]                 make N's records durable, and send the messages that waited for that
    apply [N]                 apply N's committed entries
    lanes [A>B] [one]         send the next Append on each free lane; with `one`, of a single entry
    settle                    repeat lanes, flush, apply and deliver until nothing happens, without output
    propose N TEXT...         append commands on the leader
    time SECONDS              advance the clock, and fire the timers that are due
    beat A>B...               deliver a heartbeat from A to B, and its reply
    crash N, restart N        lose N's unflushed records, but keep its applied state
    lose_state N              erase N's applied state
    trim N FIRST              snapshot N's applied state, and delete its log before FIRST
    install N FROM            make FROM's snapshot durable on N
    installed N               replace N's state with that snapshot
    ask N                     make the leader probe the followers that needed a snapshot
    hand_over N TO            transfer the leadership
    step_down N               make the leader resign
    quorum N                  make the leader check that a majority has answered recently
    join N [log]              start an empty replica; with `log`, it keeps only the log
    change N learner M [log]  make the leader add a learner
    change N remove M         make the leader remove a learner
    change N promote M...     make the leader change the voters to M...
    show                      print the state of all replicas
"""

import os
from collections.abc import Callable, Iterator
from functools import partial
from itertools import permutations
from pathlib import Path
from random import Random

import pytest

from tests.support.fakes.replication_member import Disk, Installed
from tests.support.fakes.replication_member import Member as MemberShell
from trizone.replication.changes import AddLearner, Change, Promote, RemoveLearner
from trizone.replication.contact import NodeContact
from trizone.replication.effects import Effects, HardState, Install
from trizone.replication.heartbeats import FollowerBeats, LeaderBeats
from trizone.replication.lease import NEVER
from trizone.replication.membership import UNKNOWN, Member, Membership
from trizone.replication.messages import (
    FIRST_OF_EPOCH,
    MEMBERSHIP,
    Append,
    AppendReply,
    Entry,
    HandOver,
    Message,
    VoteReply,
    VoteRequest,
)
from trizone.replication.replica import Replica
from trizone.replication.timing import Timing

TRANSCRIPTS = sorted((Path(__file__).parents[2] / "data" / "replication").glob("*.txt"))
TIMING = Timing()
INITIAL_VOTERS = (1, 2, 3)
ALL_REPLICAS = (1, 2, 3, 4, 5)
PARTITION = 7


def format_message(message: Message) -> str:
    """Format a message as one line."""
    head = f"{message.sender} > {message.to} {type(message).__name__} epoch={message.epoch}"
    match message:
        case VoteRequest():
            flags = " pre" * message.pre + " ordered" * message.ordered
            return f"{head}{flags} last={message.last_position}@{message.last_epoch}"
        case VoteReply():
            left = f" lease_left={message.lease_left:.3f}" if message.lease_left else ""
            return f"{head}{' pre' * message.pre} {'granted' if message.granted else 'refused'}{left}"
        case Append():
            previous = f"{message.previous_position}@{message.previous_epoch}"
            lowest = " lowest" * message.lowest
            entries = format_entries(message.entries)
            return f"{head}{lowest} after={previous} entries=[{entries}] commit={message.commit}"
        case AppendReply(accepted=True):
            return f"{head} match={message.match}"
        case AppendReply():
            return f"{head} refused try={message.match}@{message.hint_epoch}"
        case HandOver():
            return head


def format_entries(entries: tuple[Entry, ...] | list[Entry]) -> str:
    """Format entries as position@epoch:content."""
    return " ".join(f"{entry.position}@{entry.epoch}:{format_payload(entry)}" for entry in entries)


def format_payload(entry: Entry) -> str:
    """Format an entry's payload. The empty entry that opens an epoch is shown as "*"."""
    if entry.kind == FIRST_OF_EPOCH:
        return "*"
    return format_membership(Membership.decode(entry.payload)) if entry.kind == MEMBERSHIP else entry.payload.decode()


def format_membership(membership: Membership) -> str:
    """Format the voters, any old voters and the learners, as in {1,2,4 and 1,2,3 +5}."""
    sets = [",".join(map(str, voters)) for voters in membership.sets()]
    return "{" + " ".join([" and ".join(sets), *(f"+{learner}" for learner in membership.learners)]) + "}"


class Stage:
    """Runs a transcript's commands on replicas that share one clock. The method `do_X` implements the command X.

    `lines` is the current command's output, `network` holds undelivered messages, and `busy` holds the lanes that
    await a reply. `leads` and `follows` hold the heartbeat state, by replica and then by peer.
    """

    def __init__(self) -> None:
        self.now = 0.0
        self.lines: list[str] = []
        self.network: list[Message] = []
        self.busy: set[tuple[int, int]] = set()
        self.disks = {number: Disk() for number in ALL_REPLICAS}
        self.log_only: set[int] = set()
        self.members: dict[int, MemberShell] = {}
        self.leads: dict[int, dict[int, LeaderBeats]] = {}
        self.follows: dict[int, dict[int, FollowerBeats]] = {}
        for number in INITIAL_VOTERS:
            self.start(number, NEVER)

    def start(self, number: int, restarted_at: float) -> None:
        """Start a replica from the contents of its disk."""
        peers = [peer for peer in ALL_REPLICAS if peer != number]
        leads = {peer: LeaderBeats() for peer in peers}
        follows = {peer: FollowerBeats(TIMING, Random(number)) for peer in peers}
        self.members[number] = MemberShell(
            number,
            Membership(INITIAL_VOTERS) if number in INITIAL_VOTERS else UNKNOWN,
            TIMING,
            disk=self.disks[number],
            seed=number,
            now=self.now,
            restarted_at=restarted_at,
            contact=NodeContact(PARTITION, {peer: peer for peer in peers}, leads, follows),
            log_only=number in self.log_only,
            committed=lambda position: self.members[1].log[:position],
        )
        self.leads[number] = leads
        self.follows[number] = follows

    def run(self, command: str) -> str:
        """Run one command, and return its output."""
        name, *words = command.split()
        self.lines = []
        getattr(self, f"do_{name}")(*words)
        return "\n".join(self.lines)

    def observe(self, number: int, change: Callable[[], object]) -> None:
        """Call `change`, send the replica's new messages, and add these and its changes of state to the output."""
        member = self.members[number]
        before = self.state(number)
        commit = member.replica.commit
        change()
        for message in member.sent():
            self.network.append(message)
            self.lines.append(f"  sends {format_message(message)}")
        if self.state(number) != before:
            self.lines.append(f"  {number} {self.state(number)}")
        if member.replica.commit > commit:
            self.lines.append(f"  {number} commit {member.replica.commit}")
        if member.install is not None:
            self.lines.append(f"  {number} needs a snapshot of {member.install.position} from {member.install.source}")
            member.install = None

    def call(self, number: int, method: Callable[..., Effects], *arguments: object) -> None:
        """Call a method of the replica, queue its effects, and add them to the output."""
        member = self.members[number]
        self.observe(number, lambda: member.perform(method(*arguments)))

    def state(self, number: int) -> str:
        """Describe the replica's role and epoch."""
        replica = self.members[number].replica
        serving = " serving" if replica.may_write() else ""
        of = f" of {replica.leader}" if replica.role == "follower" and replica.leader else ""
        return f"{replica.role}{of} epoch={replica.epoch}{serving}"

    def take_messages(self, words: tuple[str, ...]) -> Iterator[Message]:
        """Remove and yield the messages in the network that match the link and the kind in `words`."""
        for message in list(self.network):
            names = {f"{message.sender}>{message.to}", type(message).__name__}
            if set(words) <= names:
                self.network.remove(message)
                yield message

    def numbers(self, words: tuple[str, ...]) -> list[int]:
        """Return the replicas that `words` name, or else all running ones."""
        return [int(word) for word in words] or sorted(self.members)

    # Commands

    def do_stand(self, number: str) -> None:
        self.call(int(number), self.members[int(number)].replica.elections.start_election, self.now)

    def do_deliver(self, *words: str) -> None:
        while messages := list(self.take_messages(words)):
            for message in messages:
                self.lines.append(format_message(message))
                if isinstance(message, AppendReply):
                    self.busy.discard((message.to, message.sender))
                if message.to in self.members:
                    self.call(message.to, self.members[message.to].replica.step, message, self.now)

    def do_drop(self, *words: str) -> None:
        for message in self.take_messages(words):
            self.lines.append(f"lost: {format_message(message)}")
            lane = (message.to, message.sender) if isinstance(message, AppendReply) else (message.sender, message.to)
            if isinstance(message, Append | AppendReply):
                self.busy.discard(lane)
                if lane[0] in self.members:
                    self.members[lane[0]].replica.sending.lane_broken(lane[1])

    def do_flush(self, *words: str) -> None:
        for number in self.numbers(words):
            member = self.members[number]
            for record in member.unflushed:
                if isinstance(record, HardState):
                    self.lines.append(f"{number} saves epoch={record.epoch} vote={record.vote}")
                elif isinstance(record, Entry):
                    self.lines.append(f"{number} has on disk {format_entries([record])}")
                elif isinstance(record, Installed):
                    anew = ", where its log begins anew" * record.covered.restarts
                    self.lines.append(f"{number} has on disk a snapshot of {record.covered.position}{anew}")
            self.observe(number, member.flush)

    def do_apply(self, *words: str) -> None:
        for number in self.numbers(words):
            member = self.members[number]
            while member.to_apply or member.loading:
                if member.loading:
                    self.lines.append(f"{number} loads {member.loading[0]}..{member.loading[1]}")
                    member.load(1000)
                self.lines.append(f"{number} applies {format_entries(member.to_apply)}")
                self.observe(number, member.apply)

    def do_trim(self, number: str, first: str) -> None:
        self.members[int(number)].trim(int(first))

    def do_install(self, number: str, source: str) -> None:
        member = self.members[int(number)]
        disk = self.disks[int(source)]
        wanted = member.replica.wanted_snapshot
        if wanted is None:
            self.lines.append(f"{number} needs no snapshot any more")
            return
        member.install = Install(int(source), wanted)
        membership = self.members[int(source)].replica.membership_at(disk.snapshot)
        self.observe(int(number), lambda: member.begin_install(disk.entries[: disk.snapshot], membership))

    def do_installed(self, number: str) -> None:
        self.observe(int(number), self.members[int(number)].finish_install)

    def do_lose_state(self, number: str) -> None:
        self.disks[int(number)].applied = 0

    def do_ask(self, number: str) -> None:
        self.call(int(number), self.members[int(number)].replica.sending.probe_installing)

    def do_lanes(self, *words: str) -> None:
        max_bytes = 1 if "one" in words else 1 << 20
        for sender, to in permutations(sorted(self.members), 2):
            if (sender, to) in self.busy or (words and f"{sender}>{to}" not in words):
                continue
            append = self.members[sender].append_for(to, max_bytes)
            if append is not None:
                self.busy.add((sender, to))
                self.network.append(append)
                self.lines.append(f"  sends {format_message(append)}")

    def do_settle(self) -> None:
        for _ in range(50):
            self.lines = []
            for command in (self.do_lanes, self.do_flush, self.do_apply, self.do_deliver):
                command()
            if not self.lines:
                return
        raise AssertionError("never comes to rest")

    def do_propose(self, number: str, *texts: str) -> None:
        payloads = [text.encode() for text in texts]
        self.call(int(number), self.members[int(number)].replica.propose, payloads, self.now)

    def do_time(self, seconds: str) -> None:
        self.now += float(seconds)
        for number, member in sorted(self.members.items()):
            deadline = member.replica.deadline()
            if deadline is not None and deadline <= self.now:
                self.call(number, member.replica.tick, self.now)

    def do_beat(self, *links: str) -> None:
        for link in links:
            sender, to = map(int, link.split(">"))
            beats = self.leads[sender][to]
            leader = self.members[sender].replica
            follower = self.members[to].replica
            follows = partial(_follows, follower)
            answer = self.follows[to][sender].receive(beats.beat(self.now), self.now, follows)
            for _, epoch, position in answer.commits:
                self.call(to, follower.commit_heard, position, epoch)
            for _, epoch in answer.withdrawn:
                self.lines.append(f"{to} hears that {sender} no longer leads epoch {epoch}")
                self.call(to, follower.elections.leader_gone, epoch, self.now)
            for _ in beats.answered(answer.reply, self.now):
                self.lines.append(f"{to} does not follow {sender}")
                self.call(sender, leader.sending.not_followed, to)

    def do_quorum(self, number: str) -> None:
        self.call(int(number), self.members[int(number)].replica.elections.check_quorum, self.now)

    def do_crash(self, number: str) -> None:
        del self.members[int(number)]

    def do_restart(self, number: str) -> None:
        self.busy = {lane for lane in self.busy if int(number) not in lane}
        self.start(int(number), self.now)

    def do_hand_over(self, number: str, to: str) -> None:
        self.call(int(number), self.members[int(number)].replica.elections.hand_over, int(to), self.now)

    def do_step_down(self, number: str) -> None:
        self.call(int(number), self.members[int(number)].replica.elections.step_down, self.now)

    def do_join(self, number: str, *kind: str) -> None:
        if kind:
            self.log_only.add(int(number))
        self.start(int(number), NEVER)

    def do_change(self, number: str, step: str, *words: str) -> None:
        replica = self.members[int(number)].replica
        change: Change
        if step == "learner":
            change = AddLearner(Member(int(words[0]), int(words[0]), log_only="log" in words))
        elif step == "remove":
            change = RemoveLearner(int(words[0]))
        else:
            change = Promote(tuple(map(int, words)))
        try:
            self.call(int(number), replica.reconfiguration.change, change, self.now)
        except ValueError as error:
            self.lines.append(f"  refused: {error}")

    def do_show(self) -> None:
        for number, member in sorted(self.members.items()):
            replica = member.replica
            read = " may read" if replica.may_read(self.now) else ""
            known = replica.membership not in (Membership(INITIAL_VOTERS), UNKNOWN)
            members = f" {format_membership(replica.membership)}" if known else ""
            self.lines.append(
                f"{number} {self.state(number)}{read}{members} commit={replica.commit} applied={replica.applied} "
                f"durable={replica.durable} log=[{format_entries(member.log[member.disk.first - 1 :])}]"
            )


def _follows(replica: Replica, partition: int, epoch: int) -> bool:
    return partition == PARTITION and replica.follows(epoch)


def replay(transcript: str) -> str:
    """Run a transcript's commands, and return it with their actual output."""
    stage = Stage()
    out = []
    for block in transcript.strip().split("\n\n"):
        before, _, _ = block.partition("\n----")
        lines = before.split("\n")
        happened = [stage.run(line) for line in lines if line and not line.startswith("--")]
        if all(line.startswith("--") for line in lines):
            out.append(before)
        else:
            out.append("\n".join([before, "----", *[text for text in happened if text]]))
    return "\n\n".join(out) + "\n"


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_replicas_behave_as_the_transcript_records(path: Path) -> None:
    expected = path.read_text()
    actual = replay(expected)
    if os.environ.get("REWRITE"):
        path.write_text(actual)
        expected = actual
    assert actual == expected


def test_the_transcripts_are_found() -> None:
    """With a wrong path, the test above would have no cases and could not fail."""
    assert len(TRANSCRIPTS) >= 8
