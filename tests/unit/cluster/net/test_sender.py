"""What gathers leaves together, nothing is lost or overtaken where the stream has no room, and an end is told once."""

import asyncio

import pytest

from trizone.cluster.net.sender import Sender
from trizone.cluster.net.transport import TransportError


class Stream:
    """Takes messages at once while it has room; else one for each time that the test lets it."""

    def __init__(self) -> None:
        self.taken: list[bytes] = []
        self.room = 100
        self.let = asyncio.Semaphore(0)
        self.broken = False

    def send_at_once(self, message: bytes) -> bool:
        if self.broken:
            raise TransportError("broken")
        if not self.room:
            return False
        self.room -= 1
        self.taken.append(message)
        return True

    async def send(self, message: bytes) -> None:
        await self.let.acquire()
        if self.broken:
            raise TransportError("broken")
        self.taken.append(message)

    async def receive(self) -> bytes | None:
        return None

    def close(self) -> None:
        """Nothing is left open."""


class Source:
    """What is to be sent: all of it in one message for each time that it is collected."""

    def __init__(self) -> None:
        self.gathered: list[bytes] = []
        self.ended = 0

    def collect(self) -> list[bytes]:
        gathered, self.gathered = self.gathered, []
        return [b" ".join(gathered)] if gathered else []

    def broken(self) -> None:
        self.ended += 1


async def _turns(count: int = 5) -> None:
    for _ in range(count):
        await asyncio.sleep(0)


def _made() -> tuple[Stream, Source, Sender]:
    stream, source = Stream(), Source()
    return stream, source, Sender(stream, source.collect, source.broken)


async def test_messages_of_one_turn_leave_together() -> None:
    stream, source, sender = _made()
    for word in (b"a", b"b"):
        source.gathered.append(word)
        sender.wake()
    assert stream.taken == []
    await _turns()
    assert stream.taken == [b"a b"]
    source.gathered.append(b"c")
    sender.wake()
    sender.send_now()
    assert stream.taken == [b"a b", b"c"]
    await _turns()
    assert stream.taken == [b"a b", b"c"]


async def test_a_blocked_send_is_followed_by_the_messages_gathered_meanwhile() -> None:
    stream, source, sender = _made()
    stream.room = 1
    for word in (b"a", b"b", b"c", b"d"):
        source.gathered.append(word)
        sender.send_now()
        sender.wake()
        await _turns()
    assert stream.taken == [b"a"]
    stream.room = 100  # what waits comes first all the same
    stream.let.release()
    stream.let.release()
    await _turns()
    assert stream.taken == [b"a", b"b", b"c d"]
    source.gathered.append(b"e")
    sender.wake()
    await _turns()
    assert stream.taken[3:] == [b"e"]


@pytest.mark.parametrize("room", [0, 1], ids=["waiting", "at once"])
async def test_a_broken_stream_is_told_once(room: int) -> None:
    stream, source, sender = _made()
    stream.room = room
    stream.broken = bool(room)
    source.gathered.append(b"a")
    sender.wake()
    await _turns()
    stream.broken = True
    stream.let.release()
    await _turns()
    source.gathered.append(b"b")
    sender.send_now()
    sender.wake()
    await _turns()
    assert (source.ended, stream.taken) == (1, [])


async def test_a_failure_to_collect_ends_it_with_a_line_in_the_log(caplog: pytest.LogCaptureFixture) -> None:
    source = Source()

    def fail() -> list[bytes]:
        raise ValueError("no such message")

    sender = Sender(Stream(), fail, source.broken)
    sender.wake()
    await _turns()
    assert source.ended == 1
    assert "no such message" in caplog.text


@pytest.mark.parametrize("room", [0, 1], ids=["waiting", "at once"])
async def test_nothing_leaves_after_the_end(room: int) -> None:
    stream, source, sender = _made()
    stream.room = room
    source.gathered.append(b"a")
    sender.wake()
    if not room:
        await _turns()
    sender.close()
    stream.let.release()
    await _turns()
    assert (stream.taken, source.ended) == ([], 0)
