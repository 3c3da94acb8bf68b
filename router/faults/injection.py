"""Applies faults to a request after its authorization and validation.

The result is an ordinary plan, so the gateway renders, counts and logs the response like any other.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from hashlib import blake2b
from typing import Any, Final

from trizone.cluster.failures import failure_of
from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.faults.messages import CountHit, FaultState
from trizone.cluster.faults.model import Fault, FaultError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import (
    ApiError,
    internal,
    limit_exceeded,
    replicated_write_conflict,
    transaction_conflict,
    unavailable,
)
from trizone.dynamo.throttling import CAUSES, Throttle, ThrottledError, control_plane_throttled, parse_reason
from trizone.router.api import Operation
from trizone.router.context import RequestContext
from trizone.router.faults import batches
from trizone.router.faults.events import InjectedEvents
from trizone.router.faults.matching import affected, is_on_items, may_affect, members_of
from trizone.router.items.members import RequestMember
from trizone.router.plan import Plan, StalePlanError, Work, carry_out
from trizone.router.streams.identifiers import expired_iterator
from trizone.router.transactions.requests import canceled, cancellation_reason, throttle_failure

COUNT_SECONDS: Final = 10.0
_FAILURES: Final = ("throttle", "unprocessed", "conflict", "write-conflict", "internal-error", "expired-iterator")


class FaultyRequest:
    """One request that arrived while faults were set. It counts once, even if the gateway plans it again."""

    def __init__(
        self,
        agent: FaultAgent,
        state: FaultState,
        events: InjectedEvents,
        operation: Operation,
        drop_reply: Callable[[], None],
    ) -> None:
        self._agent = agent
        self._faults = state.faults
        self._expired = state.iterators
        self._events = events
        self._is_counted = False
        self._iterator = ""
        self._operation = operation
        self._drop_reply = drop_reply
        self._hits: dict[tuple[str, ...], Fault | None] = {}

    def plan(self, body: dict[str, Any], context: RequestContext) -> Plan:
        """Replaces the operation's `plan`. Raises ApiError."""
        if any(fault.kind == "lose-region" for fault in self._faults.values()):
            self._drop_reply()
            raise unavailable("A fault has made the region unreachable")
        plan = self._operation.spec.plan(body, context)
        if context.operation == "GetRecords":
            self._iterator = blake2b(body["ShardIterator"].encode(), digest_size=8).hexdigest()
            if self._iterator in self._expired:
                raise expired_iterator()
        faults = {id_: fault for id_, fault in self._faults.items() if may_affect(fault, self._operation)}
        members = members_of(self._operation, body) if faults else []
        self._faults = {id_: fault for id_, fault in faults.items() if affected(fault, self._operation, members)}
        return Work(partial(self._run, body, context, members)) if self._faults else plan

    async def _run(self, body: dict[str, Any], context: RequestContext, members: list[RequestMember]) -> bytes:
        if is_on_items(self._operation) and not await _tables_exist(context, members):
            return await self._execute(body, context)
        slow, failure = await self._hit("slow"), await self._hit(*_FAILURES)
        if slow or failure or any(fault.kind == "lost-reply" for fault in self._faults.values()):
            # Trizone recognizes an SDK's retry and DynamoDB does not. Under a fault, users need DynamoDB's behaviour.
            context = context.without_invocation_id()
        delay = slow.delay or 0.0 if slow else 0.0
        try:
            response = await (self._fail(failure, body, context, members) if failure else self._execute(body, context))
        except ApiError as error:
            await asyncio.sleep(0.0 if isinstance(error, StalePlanError) else delay)
            raise
        if not failure and await self._hit("lost-reply"):
            self._drop_reply()
        await asyncio.sleep(delay)
        return response

    async def _hit(self, *kinds: str) -> Fault | None:
        """The oldest matching fault of these kinds that has requests left."""
        if kinds not in self._hits:
            ids = [id_ for id_, fault in self._faults.items() if fault.kind in kinds]
            try:
                counted = await self._agent.command(CountHit(ids, self._iterator), COUNT_SECONDS) if ids else []
            except FaultError:
                counted = []  # the faults have ended with their controller
            self._hits[kinds] = counted[0].fault if counted else None
        return self._hits[kinds]

    async def _execute(self, body: dict[str, Any], context: RequestContext) -> bytes:
        return await carry_out(self._operation.spec.plan(body, context), context.executor)

    async def _fail(
        self, fault: Fault, body: dict[str, Any], context: RequestContext, members: list[RequestMember]
    ) -> bytes:
        """Fail the affected members. Only a batch executes the others. Raises ApiError."""
        operation, group = context.operation, self._operation.spec.group
        if fault.kind == "internal-error" or not is_on_items(self._operation):
            raise _request_error(fault, operation)
        errors = {at: _member_error(fault, members[at], context) for at in affected(fault, self._operation, members)}
        if not self._is_counted and fault.kind != "write-conflict":
            self._is_counted = True
            for at, error in errors.items():
                self._events.count(members[at].table, error)
        if group == "transaction" and (len(members) > 1 or fault.kind == "conflict"):
            raise canceled(len(members), {at: cancellation_reason(_failure(error)) for at, error in errors.items()})
        if group != "batch" or (len(errors) == len(members) and operation != "BatchExecuteStatement"):
            raise errors[0]
        response = await self._execute(batches.only(operation, body, lambda at: at not in errors), context)
        if operation == "BatchExecuteStatement":
            return batches.with_failed_statements(response, members, errors)
        return batches.with_unprocessed(operation, response, batches.only(operation, body, errors.__contains__))


async def _tables_exist(context: RequestContext, members: list[RequestMember]) -> bool:
    names = {member.table for member in members if member.table}
    if not all(map(context.catalog.find, names)):
        await context.catalog.refresh()
    return all(map(context.catalog.find, names))


def _request_error(fault: Fault, operation: str) -> ApiError:
    if fault.kind != "throttle":
        return internal() if fault.kind == "internal-error" else expired_iterator()
    return limit_exceeded("Rate exceeded") if operation == "GetRecords" else control_plane_throttled()


def _member_error(fault: Fault, member: RequestMember, context: RequestContext) -> ApiError:
    if fault.kind == "conflict":
        return transaction_conflict()
    if fault.kind == "write-conflict":
        return replicated_write_conflict()
    table = context.catalog.table(member.table)
    on_demand = table.billing == "PAY_PER_REQUEST"
    reason = fault.reason or ("KeyRangeThroughput" if on_demand else "ProvisionedThroughput")
    cause = next((each for each in CAUSES if each == reason), None) or parse_reason(reason)[2]
    index = fault.index or next((each.name for each in table.derived_indexes if each.name == member.index_name), "")
    return ThrottledError(Throttle(table.name, "Write" if member.writes else "Read", cause, on_demand, index))


def _failure(error: ApiError) -> storage_pb2.Failure:
    """The error of one action of a transaction."""
    return throttle_failure(error) if isinstance(error, ThrottledError) else failure_of(error)
