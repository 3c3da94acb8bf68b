"""Execution plans: the only thing that operations return to the gateway. Pure."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol, TypeAlias

import msgspec

from trizone.cluster.requests.call import Call, NodeOperation, StalePlanError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError

__all__ = (
    "Call",
    "Caller",
    "Immediate",
    "NodeOperation",
    "Plan",
    "Single",
    "StalePlanError",
    "Work",
    "carry_out",
)


class Immediate(msgspec.Struct, frozen=True):
    """A response body that needs no call."""

    body: bytes


class Single(msgspec.Struct, frozen=True):
    """One call, and how its reply becomes the answer's body. The hot path: no task is made for it.

    `reply` gets a Reply whose result is never a refusal (the executor deals with those) and may raise ApiError.
    """

    call: Call
    reply: Callable[[storage_pb2.Reply], bytes]


class Work(msgspec.Struct, frozen=True):
    """Several calls, or calls to auto-admin: a coroutine that returns the answer's body or raises ApiError."""

    run: Callable[[], Awaitable[bytes]]


Plan: TypeAlias = Immediate | Single | Work


class Caller(Protocol):
    """The awaitable methods of the request executor."""

    async def call(self, call: Call) -> storage_pb2.Reply:
        """The reply, never a refusal. Raises ApiError."""
        ...

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        """The result of each call, in order."""
        ...


async def carry_out(plan: Plan, executor: Caller) -> bytes:
    """Execute `plan` and return the response body. Raises ApiError."""
    match plan:
        case Immediate(body):
            return body
        case Single(call, reply):
            return reply(await executor.call(call))
        case Work(run):
            return await run()
