"""Detects that a process has lost data that it once flushed, such as after its disk was restored from a snapshot.

Raft is unsafe if a voter forgets its votes or entries. So each process counts the flushes of its log, and its peers
remember that count as its *attesters*. Every message carries *flush counts*: the sender's own, and the highest that the
sender has heard from the receiver. (On the wire, their field keeps its released name `stamp`.) A process that learns of
a higher count than its own has lost data, and must never vote or acknowledge again. After a start it first waits for
its peers' counts: the *roll call*. A *run* is the life of a process from one start to its end.

An idle process flushes nothing, so it also stores a count of *ticks*, one a second, which its peers remember too. A
disk with fewer ticks than they know is an *old copy*. That proves no loss, but it may have missed who was out
(`partners.py`), so its replicas wait for all their voters.

Invariants:
- Only synced flushes are counted, so a crash or a power cut never proves a loss.
- A start does not raise the count, and earlier runs are compared with the count at the start. So a loss stays provable
  until the process has gone on without its attesters, and has then restarted.
- An attester relies on no message of a run that began behind what it has heard.
- A process does not tick before a peer has answered, so an old copy stays recognizable while it runs alone.
- Once it accepts a run, it *retires* the one that it was hearing. So two copies of a disk never both count.
"""

import struct
from collections import deque
from collections.abc import Callable
from typing import Final

from trizone.replication.election import Doubt
from trizone.replication.state import State

type Heard = tuple[int, int]
"""A peer's run, and its highest count of flushes."""

RUN_BITS: Final = 32
"""A run's id is its incarnation (its start's number) and this many random bits: a restored disk repeats the number."""
_COUNTS: Final = struct.Struct("<QQQQQ")
"""The sender's run, its count at the start and its count now; then what it has `Heard` of the receiver."""
_WITH_TICKS: Final = struct.Struct("<QQQQQQQ")
"""The same, and then the sender's ticks and those that it has heard of the receiver. Release 0.7.0 sends none."""
_NOTHING: Final = (0, 0)
RETIRED_MAX: Final = 1_000
WAIT_SECONDS: Final = 4.0
"""How long a restarted process waits for a voter that is not known to be out, nor to have been its partner."""


class RollCall:
    """One process's count, and what it has heard of others. `on_loss` is called once, with the evidence."""

    def __init__(self, run: int, flushes: int, heard: dict[int, Heard], on_loss: Callable[[str], None]) -> None:
        self.flushes = flushes
        """This process's count. The host raises it after each flush."""
        self.heard = heard
        self.ticks = 0
        """The ticks that the host has stored."""
        self.heard_ticks: dict[int, int] = {}
        self.on_old_copy: Callable[[], None] = lambda: None
        """Called when a peer knows of more ticks. `ticks` then continues from those."""
        self.answered: set[int] = set()
        """The peers that have compared this run with what they knew."""
        self.behind: set[int] = set()
        """The peers whose last message has shown that they have lost data, so that nobody need wait for them."""
        self.is_waiting = False
        """Whether `admits` requires the peers' answers. The host sets it for `wait_s` after a start."""
        self.wait_s = WAIT_SECONDS
        self.has_forgotten = False
        """Whether an attester has proved that this process lost data."""
        self.is_replaced = False
        """Whether that proof came from a peer that had accepted this run before: a copy has taken its place."""
        self._accepted: dict[int, int] = {}  # by peer: the run that this one has last accepted a message from
        self._retired: deque[tuple[int, int]] = deque(maxlen=RETIRED_MAX)
        self.run = run
        self._at_start = flushes
        self._on_loss = on_loss

    def flush_counts(self, peer: int = 0) -> bytes:
        """Return the encoded flush counts for a message to this peer."""
        run, flushes = self.heard.get(peer, _NOTHING)
        ticks = self.heard_ticks.get(peer, 0)
        return _WITH_TICKS.pack(self.run, self._at_start, self.flushes, run, flushes, self.ticks, ticks)

    def hear(self, peer: int, counts: bytes) -> bool:
        """Process a message's flush counts, and return whether the message may be used."""
        if len(counts) < _COUNTS.size:
            return not self.has_forgotten
        # `own_run` and `own_flushes` are what the peer has heard of this process.
        run, at_start, flushes, own_run, own_flushes = _COUNTS.unpack_from(counts)
        is_new = run != self._accepted.get(peer)
        if not is_new and own_run == self.run and own_flushes <= self.flushes and not self.has_forgotten:
            # Nearly every message is between two runs that know each other, and needs none of the checks below.
            if flushes > self.heard[peer][1]:
                self.heard[peer] = run, flushes
            self.answered.add(peer)
            return True
        if is_new and self.has_retired(peer, run):
            return False
        self._compare(own_run, own_flushes, peer)
        known_run, known = self.heard.get(peer, _NOTHING)
        if self.has_forgotten:
            return False
        if run != known_run and _began_behind(run, at_start, known_run, known):
            self.behind.add(peer)
            return False
        self.behind.discard(peer)
        self._compare_ticks(counts)
        if is_new:
            if peer in self._accepted:
                self._retired.append((peer, self._accepted[peer]))
            self._accepted[peer] = run
        if flushes >= known:
            self.heard[peer] = run, flushes
        if own_run == self.run:
            self.answered.add(peer)
        return True

    def hear_ticks(self, peer: int, counts: bytes) -> None:
        """Remember and compare the ticks in counts that `hear` has accepted, which compares only a run's first."""
        self._compare_ticks(counts)
        if len(counts) >= _WITH_TICKS.size:
            *_, ticks, _ = _WITH_TICKS.unpack_from(counts)
            if ticks > self.heard_ticks.get(peer, 0):
                self.heard_ticks[peer] = ticks

    def knows(self, peer: int, run: int) -> bool:
        """Return whether this is the last run that was heard of the peer, perhaps before this process's start."""
        return peer in self.heard and self.heard[peer][0] == run

    def has_retired(self, peer: int, run: int) -> bool:
        """Return whether another run of the peer has taken this one's place."""
        return (peer, run) in self._retired

    def check(self, counts: bytes) -> None:
        """Check an attester's flush counts for evidence of a loss here, without recording the attester's own count."""
        if len(counts) >= _COUNTS.size:
            _, _, _, own_run, own_flushes = _COUNTS.unpack_from(counts)
            self._compare(own_run, own_flushes)
            self._compare_ticks(counts)

    def new_doubt(self) -> Doubt:
        """Return the doubt for a replica that the process has found at its start."""
        return Doubt(holds=self.is_waiting, wait_s=self.wait_s)

    def admits(self, replica: State, process_of: Callable[[int], int] = lambda voter: voter) -> bool:
        """Return whether a replica of this process may vote and acknowledge. `process_of` gives a voter's peer.

        After a start, the other voters must answer first: all of them without a limit if the disk is an old copy, and
        otherwise those that are not out, for as long as `is_waiting` is set.
        """
        if self.has_forgotten or not (self.is_waiting or replica.doubt.holds):
            return not self.has_forgotten
        others = replica.voters - {replica.replica}
        silent = {voter for voter in others if process_of(voter) not in self.answered}
        if replica.doubt.holds and others <= replica.out:
            return not silent
        return not self.is_waiting or silent <= replica.out

    def _compare_ticks(self, counts: bytes) -> None:
        if len(counts) >= _WITH_TICKS.size and (known := _WITH_TICKS.unpack_from(counts)[-1]) > self.ticks:
            self.ticks = known
            self.on_old_copy()

    def _compare(self, run: int, flushes: int, peer: int = 0) -> None:
        """Report a loss if an attester has heard this `run` and count from this process, and they are ahead of it."""
        is_lost = flushes > self.flushes if run == self.run else _began_behind(self.run, self._at_start, run, flushes)
        if is_lost and not self.has_forgotten:
            self.has_forgotten = True
            self.is_replaced = peer in self.answered and run != self.run
            self._on_loss(
                f"another process has seen flush {flushes} in start {run >> RUN_BITS}, "
                f"but start {self.run >> RUN_BITS} began with flush {self._at_start}"
            )


def run_of(counts: bytes) -> int:
    """Return the run of the process that has sent these flush counts, or 0 if there are none."""
    return int(_COUNTS.unpack_from(counts)[0]) if len(counts) >= _COUNTS.size else 0


def heard_of_receiver(counts: bytes) -> Heard:
    """Return what the sender of these flush counts has heard of their receiver."""
    _, _, _, run, flushes = _COUNTS.unpack_from(counts)
    return run, flushes


def _began_behind(run: int, at_start: int, known_run: int, known_flushes: int) -> bool:
    """Return whether `run` started with fewer flushes, or in an older incarnation, than is known of its process."""
    return at_start < known_flushes or run >> RUN_BITS < known_run >> RUN_BITS
