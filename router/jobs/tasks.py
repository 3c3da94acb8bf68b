"""Helpers for the tasks of a job."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any, Generic, TypeVar

T = TypeVar("T")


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
        self.pending = asyncio.create_task(self._next())

    def __aiter__(self) -> _ReadAhead[T]:
        return self

    async def __anext__(self) -> T:
        value = await self.pending
        self.pending = asyncio.create_task(self._next())
        return value

    async def _next(self) -> T:
        return await anext(self._source)
