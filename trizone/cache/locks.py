"""Waiting for a turn within a time limit, and locks by key, which exist only while somebody holds or awaits them."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from weakref import WeakValueDictionary

from trizone.dynamo.errors import overloaded

TURN_S = 10.0
"""The longest wait in a queue. Without a limit, a write could run long after its client gave up, over a newer one."""


@asynccontextmanager
async def taking_turn(*queues: asyncio.Lock | asyncio.Semaphore) -> AsyncIterator[None]:
    """Acquire all these locks in order, and hold them for the block. Raises ApiError if that exceeds `TURN_S`."""
    async with AsyncExitStack() as held:
        try:
            async with asyncio.timeout(TURN_S):
                for queue in queues:
                    await held.enter_async_context(queue)
        except TimeoutError:
            raise overloaded(may_have_written=False) from None
        yield


class Locks[K: (str, tuple[str, bytes])]:
    """A lock for each key. Several are always taken in sorted order, which prevents deadlocks."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[K, asyncio.Lock] = WeakValueDictionary()

    def holding(self, keys: Iterable[K]) -> AbstractAsyncContextManager[None]:
        """Hold the locks of all these keys, as `taking_turn` does."""
        return taking_turn(*[self._locks.setdefault(key, asyncio.Lock()) for key in sorted(set(keys))])
