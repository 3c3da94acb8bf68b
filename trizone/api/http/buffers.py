"""Bounds the memory that a router's connections hold: large bodies on their way in, and replies on their way out.

Pure: the time is an argument.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, Protocol

from trizone.api.http.messages import HttpRequest

SMALL_BODY_BYTES: Final = 64 << 10
"""A body up to this size is always read at once."""
SIZE_CLASSES: Final = (256 << 10, 1 << 20, 4 << 20)
"""Larger bodies wait with those of their class, so that the smaller ones pass."""
ARRIVING_SECONDS, ARRIVED_SECONDS = 0.5, 3.0
"""How long a body keeps its room while it arrives, and then until its request starts. After that its client is slow or
its table stuck, and others must not wait for it.
"""
PASS_AFTER_SECONDS: Final = 2.0
"""Once a body has waited this long, one new body at a time passes the queue. The clients of the old ones may have gone,
which shows only when their bodies are read.
"""

REPLY_BYTES_MAX: Final = 64 << 20
"""Beyond this, requests with large replies wait, and stalled readers are disconnected. At three times this, any are."""
SLOW_READER_SECONDS: Final = 3.0
"""A reader has stalled if it has taken no byte for this long."""


@dataclass(slots=True, eq=False)
class _SizeClass:
    passing: Reservation | None = None
    reserved_bytes: int = 0
    reserved: dict[Reservation, None] = field(default_factory=dict)  # oldest first
    waiting: dict[Reservation, None] = field(default_factory=dict)

    def may_be_passed(self, now: float) -> bool:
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
        """Whether the room that was granted goes to the next body."""
        return now - (self.granted_at or 0) >= (ARRIVED_SECONDS if self.has_arrived else ARRIVING_SECONDS)


class BodyIntake:
    """Lets a few large bodies in at a time. The others stay in their sockets, for up to `wait_seconds`.

    `arriving` is the bytes of all incomplete bodies; beyond `bytes_max` the connections refuse them.
    """

    def __init__(self, bytes_max: int, wait_seconds: float) -> None:
        self.bytes_max = bytes_max
        self.arriving = 0
        self.refused = 0
        self._wait_seconds = wait_seconds
        self._classes = [_SizeClass() for _ in range(len(SIZE_CLASSES) + 1)]
        self._class_bytes = max(1, bytes_max // (2 * len(self._classes)))

    @property
    def waiting(self) -> int:
        """How many bodies wait."""
        return sum(len(each.waiting) for each in self._classes)

    def ask(self, size: int, now: float, proceed: Callable[[], None]) -> Reservation | None:
        """Room for a body, now or later. None if too many wait, each with its first bytes."""
        size_class = self._classes[sum(size > limit for limit in SIZE_CLASSES)]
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
        """A body has arrived. Its request keeps the room until it starts."""
        room.has_arrived, request.is_refused = True, room.is_refused
        request.waited = (now() if room.granted_at is None else room.granted_at) - room.asked_at
        request.release = lambda: self.release(room, now())

    def release(self, reservation: Reservation, now: float) -> None:
        """The body's request has started or ended, or its connection has. Calling it again does nothing."""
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
            for each in [each for each in size_class.waiting if now - each.asked_at >= self._wait_seconds]:
                del size_class.waiting[each]
                each.is_refused = True
                each.proceed()
            for each in [each for each in size_class.reserved if each.has_lapsed(now) and not has_stalled]:
                self.release(each, now)


def _grant(reservation: Reservation, now: float) -> None:
    reservation.granted_at = now
    reservation.size_class.reserved[reservation] = None
    reservation.size_class.reserved_bytes += reservation.size


class SlowReader(Protocol):
    """A connection whose client has not read all replies."""

    def unwritten_bytes(self) -> int:
        """What its socket has not taken yet."""
        ...

    def abort(self) -> None:
        """Close at once."""
        ...


@dataclass(slots=True)
class _Held:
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
        """The connection now holds `size` bytes of replies, which may be 0."""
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
        """Whether not even a flow's first request with a large reply should start."""
        return self.size > 2 * self._bytes_max

    def tick(self, now: float) -> None:
        """Note who has read, and make room by disconnecting the clients that have stalled."""
        for reader, held in list(self._readers.items()):
            before, held.unwritten = held.unwritten, reader.unwritten_bytes()
            if held.unwritten < before:
                held.read_at = now
                self._readers[reader] = self._readers.pop(reader)
        while self.is_full and now - next(iter(self._readers.values())).read_at >= SLOW_READER_SECONDS:
            self._disconnect_first()

    def _disconnect_first(self) -> None:
        reader = next(iter(self._readers))
        self.size -= self._readers.pop(reader).size
        self.is_full = self.size > self._bytes_max
        self.disconnected += 1
        reader.abort()
