"""Execution plans: the only thing that operations return to the gateway. Pure.

An operation validates its request, and describes the remaining work as a plan, which the gateway executes. A `Call` is
a request to one partition. The *executor* sends it, and retries after a *refusal*, such as that of a former leader.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import Protocol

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
    "UnfinishedPlan",
    "Work",
    "carry_out",
    "when_planned",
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


class UnfinishedPlan(msgspec.Struct, frozen=True):
    """A large request that is not fully validated yet. `finish` does that in steps, and returns the next plan."""

    finish: Callable[[], Awaitable[Plan]]
    executor: Caller

    async def run(self) -> bytes:
        """Finish planning, then execute the plan and return the response body. Raises ApiError."""
        return await carry_out(await self.finish(), self.executor)


type Plan = Immediate | Single | Work | UnfinishedPlan


class Caller(Protocol):
    """The awaitable methods of the request executor."""

    async def call(self, call: Call) -> storage_pb2.Reply:
        """Send the call and return its reply, never a refusal. Raises ApiError."""
        ...

    async def call_all(self, calls: Sequence[Call]) -> list[storage_pb2.Reply | ApiError]:
        """Send all calls, and return the reply or error of each, in order."""
        ...


async def carry_out(plan: Plan, executor: Caller) -> bytes:
    """Execute `plan` and return the response body. Raises ApiError."""
    match plan:
        case Immediate(body):
            return body
        case Single(call, reply):
            return reply(await executor.call(call))
        case Work() | UnfinishedPlan():
            return await plan.run()


def when_planned(plan: Plan, amend: Callable[[Plan], Plan]) -> Plan:
    """Return what `amend` makes of the plan once the request has passed its validation, which may be later."""
    if not isinstance(plan, UnfinishedPlan):
        return amend(plan)

    async def finish() -> Plan:
        return when_planned(await plan.finish(), amend)

    return UnfinishedPlan(finish, plan.executor)
