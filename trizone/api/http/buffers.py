"""Bounds the memory that a router's connections hold: large bodies on their way in, and replies on their way out.

A connection asks `BodyIntake` for *room*, a reservation of memory, before it reads a large request body. Bodies
without room wait in their sockets, in one queue for each size class. `UnsentReplies` counts the responses that clients
have not read yet, and disconnects the slowest clients when there are too many.

Pure: the time is an argument.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, Protocol

from trizone.api.http.messages import HttpRequest

SMALL_BODY_BYTES: Final = 64 << 10
"""A body up to this size is always read at once."""
SIZE_CLASSES: Final = (256 << 10, 1 << 20, 4 << 20)
"""The boundaries between size classes. Each has its own queue and budget, so larger bodies never block smaller ones."""
ARRIVING_SECONDS = 0.5
ARRIVED_SECONDS = 3.0
"""How long after its grant a reservation lapses: the first limit while the body is arriving, the second once it is
complete and waits for its request to start. The request goes on, but a slow client or table no longer holds up others.
"""
PASS_AFTER_SECONDS: Final = 2.0
"""Once a body has waited this long, one new body at a time passes the queue. The clients of the old ones may have gone,
which shows only when their bodies are read.
"""

REPLY_BYTES_MAX: Final = 64 << 20
"""The limit on unsent replies. Beyond it, requests with large replies wait, and stalled readers are disconnected.
Beyond three times the limit, readers are disconnected even if they have not stalled.
"""
SLOW_READER_SECONDS: Final = 3.0
"""A reader has stalled if it has taken no byte for this long."""


@dataclass(slots=True, eq=False)
class _SizeClass:
    """The granted and the waiting reservations for bodies of similar size. The dictionaries serve as ordered sets."""

    passing: Reservation | None = None  # the last one that skipped the queue
    reserved_bytes: int = 0
    reserved: dict[Reservation, None] = field(default_factory=dict)  # oldest first
    waiting: dict[Reservation, None] = field(default_factory=dict)

    def may_be_passed(self, now: float) -> bool:
        """Return whether a new body may skip the queue; see `PASS_AFTER_SECONDS`."""
        if not self.waiting or self.passing in self.reserved:
            return False
        return now - next(iter(self.waiting)).asked_at >= PASS_AFTER_SECONDS


@dataclass(slots=True, eq=False)
class Reservation:
    """The room for one large body. `proceed` is called when its wait ends: it may be read, or `is_refused`."""

    size: int
    asked_at: float
    proceed: Callable[[], None]
    size_class: _SizeClass
    granted_at: float | None = None
    is_refused: bool = False
    has_arrived: bool = False

    @property
    def waits(self) -> bool:
        """Whether the body must stay in the socket for now."""
        return self.granted_at is None and not self.is_refused

    def has_lapsed(self, now: float) -> bool:
        """Return whether the granted room has expired, so that it goes to the next body."""
        limit_s = ARRIVED_SECONDS if self.has_arrived else ARRIVING_SECONDS
        return now - (self.granted_at or 0) >= limit_s


class BodyIntake:
    """Admission control for large bodies: a few are read at a time, and the others wait for up to `wait_seconds`.

    `arriving` is the bytes of all incomplete bodies; beyond `bytes_max` the connections refuse them.
    """

    def __init__(self, bytes_max: int, wait_seconds: float) -> None:
        self.bytes_max = bytes_max
        self.arriving = 0
        self.refused = 0
        self._wait_seconds = wait_seconds
        self._classes = [_SizeClass() for _ in range(len(SIZE_CLASSES) + 1)]
        # The classes share half of the limit equally.
        self._class_bytes = max(1, bytes_max // (2 * len(self._classes)))

    @property
    def waiting(self) -> int:
        """How many bodies wait."""
        return sum(len(each.waiting) for each in self._classes)

    def ask(self, size: int, now: float, proceed: Callable[[], None]) -> Reservation | None:
        """Return a reservation for a body, either granted or waiting.

        Return None if it would have to wait while incomplete bodies take half of `bytes_max`, because even a waiting
        body holds its first bytes in memory.
        """
        class_index = sum(size > limit for limit in SIZE_CLASSES)
        size_class = self._classes[class_index]
        reservation = Reservation(size, now, proceed, size_class)
        if not size_class.waiting and size_class.reserved_bytes < self._class_bytes:
            _grant(reservation, now)
        elif size_class.may_be_passed(now):
            _grant(reservation, now)
            size_class.passing = reservation
        elif 2 * self.arriving > self.bytes_max:
            return None
        else:
            size_class.waiting[reservation] = None
        return reservation

    def hand_on(self, room: Reservation, request: HttpRequest, now: Callable[[], float]) -> None:
        """Transfer the room of a complete body to its request, which releases it when it starts."""
        room.has_arrived = True
        request.is_refused = room.is_refused
        wait_ended_at = now() if room.granted_at is None else room.granted_at
        request.waited = wait_ended_at - room.asked_at
        request.release = lambda: self.release(room, now())

    def release(self, reservation: Reservation, now: float) -> None:
        """End a reservation, and grant its room to waiting bodies. Calling it again does nothing."""
        size_class = reservation.size_class
        size_class.waiting.pop(reservation, None)
        if reservation in size_class.reserved:
            del size_class.reserved[reservation]
            size_class.reserved_bytes -= reservation.size
        while size_class.waiting and size_class.reserved_bytes < self._class_bytes:
            first = next(iter(size_class.waiting))
            del size_class.waiting[first]
            _grant(first, now)
            first.proceed()

    def tick(self, now: float, *, has_stalled: bool = False) -> None:
        """Refuse the bodies that have waited too long. Take back the room of slow ones, unless the router was slow."""
        for size_class in self._classes:
            timed_out = [each for each in size_class.waiting if now - each.asked_at >= self._wait_seconds]
            for each in timed_out:
                del size_class.waiting[each]
                each.is_refused = True
                each.proceed()
            lapsed = [each for each in size_class.reserved if each.has_lapsed(now) and not has_stalled]
            for each in lapsed:
                self.release(each, now)


def _grant(reservation: Reservation, now: float) -> None:
    reservation.granted_at = now
    reservation.size_class.reserved[reservation] = None
    reservation.size_class.reserved_bytes += reservation.size


class SlowReader(Protocol):
    """A connection whose client has not read all replies."""

    def unwritten_bytes(self) -> int:
        """Return the number of bytes that its socket has not taken yet."""
        ...

    def abort(self) -> None:
        """Close at once."""
        ...


@dataclass(slots=True)
class _Held:
    """One connection's unsent replies: their bytes, its write buffer's size at the last tick, and when it last read."""

    size: int
    unwritten: int
    read_at: float


class UnsentReplies:
    """The replies that wait in the router for their clients. `disconnected` counts the clients that were too slow."""

    def __init__(self, bytes_max: int = REPLY_BYTES_MAX) -> None:
        self.size = 0
        self.is_full = False
        self.disconnected = 0
        self._bytes_max = bytes_max
        self._readers: dict[SlowReader, _Held] = {}  # the one that has not read for longest first

    def hold(self, reader: SlowReader, size: int, now: float) -> None:
        """Record that the connection now holds `size` bytes of replies, which may be 0. This may disconnect readers."""
        held = self._readers.get(reader) or self._readers.setdefault(reader, _Held(0, reader.unwritten_bytes(), now))
        self.size += size - held.size
        held.size = size
        if not size:
            del self._readers[reader]
        self.is_full = self.size > self._bytes_max
        while self.size > 3 * self._bytes_max and len(self._readers) > 1:
            self._disconnect_first()

    @property
    def is_overfull(self) -> bool:
        """Whether no request with a large reply should start, not even the first one of its queue."""
        return self.size > 2 * self._bytes_max

    def tick(self, now: float) -> None:
        """Note who has read, and make room by disconnecting the clients that have stalled."""
        for reader, held in list(self._readers.items()):
            before = held.unwritten
            held.unwritten = reader.unwritten_bytes()
            if held.unwritten < before:
                held.read_at = now
                self._readers[reader] = self._readers.pop(reader)  # move it to the end
        while self.is_full and now - next(iter(self._readers.values())).read_at >= SLOW_READER_SECONDS:
            self._disconnect_first()

    def _disconnect_first(self) -> None:
        """Disconnect the client that has not read for longest."""
        reader = next(iter(self._readers))
        self.size -= self._readers.pop(reader).size
        self.is_full = self.size > self._bytes_max
        self.disconnected += 1
        reader.abort()
