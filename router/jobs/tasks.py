"""Helpers for the tasks of a job."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, Generic, TypeVar

T = TypeVar("T")


def start(work: Callable[[], Awaitable[T]]) -> asyncio.Task[T | Exception]:
    """A task whose error is its result, for `unwrap`. The simulation counts a task that raises as a bug."""

    async def run() -> T | Exception:
        try:
            return await work()
        except Exception as error:
            return error

    return asyncio.create_task(run())


def unwrap(result: T | Exception) -> T:
    """Return the value of a task from `start`, or raise its error."""
    if isinstance(result, Exception):
        raise result
    return result


async def stop(*tasks: asyncio.Future[Any]) -> None:
    """Cancel the tasks, wait for them, and discard their results."""
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


@contextlib.asynccontextmanager
async def read_ahead(source: AsyncIterator[T]) -> AsyncIterator[AsyncIterator[T]]:
    """An iterator that produces the next value of `source` while the caller works on the current one."""
    iterator = _ReadAhead(source)
    try:
        yield iterator
    finally:
        await stop(iterator.pending)


class _ReadAhead(Generic[T]):
    def __init__(self, source: AsyncIterator[T]) -> None:
        self._source = source
        self.pending = start(self._source.__anext__)

    def __aiter__(self) -> _ReadAhead[T]:
        return self

    async def __anext__(self) -> T:
        value = unwrap(await self.pending)
        self.pending = start(self._source.__anext__)
        return value
