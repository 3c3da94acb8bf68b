"""Shares a question to another process among the callers whose admission waits for its answer."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Iterable
from functools import partial

from trizone.cluster.net.transport import TransportError
from trizone.cluster.runtime.tasks import start, stop, unwrap


class Questions[Answer]:
    """Asks each question once at a time, and repeats its answer for `kept_s`.

    A question outlives a caller that gives up, so that one's next attempt finds the answer.
    """

    def __init__(self, kept_s: float) -> None:
        self._kept_s = kept_s
        self._asked: dict[Hashable, asyncio.Task[Answer | Exception]] = {}

    def begin(self, key: Hashable, ask: Callable[[], Awaitable[Answer]]) -> asyncio.Task[Answer | Exception]:
        """Start `ask` unless the question `key` is open or was answered lately, and return its task."""
        if key not in self._asked:
            self._asked[key] = start(ask)
            self._asked[key].add_done_callback(
                lambda task: task.get_loop().call_later(self._kept_s, self._asked.pop, key)
            )
        return self._asked[key]

    async def answer(self, key: Hashable, ask: Callable[[], Awaitable[Answer]]) -> Answer:
        """Return the answer to the question `key`."""
        return unwrap(await asyncio.shield(self.begin(key, ask)))


async def first_reply(call: Callable[[str], Awaitable[bytes]], addresses: Iterable[str]) -> bytes:
    """Call all addresses at once. Return the first reply that is not empty, or b"" if there is none."""
    calls = [start(partial(call, address)) for address in addresses]
    try:
        while calls:
            await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED)
            for done in [each for each in calls if each.done()]:
                calls.remove(done)
                if not isinstance(done.result(), TransportError) and (reply := unwrap(done.result())):
                    return reply
        return b""
    finally:
        await stop(*calls)
