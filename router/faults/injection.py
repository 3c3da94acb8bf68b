"""Applies injected faults to a request, after its authorization and validation.

While faults are active, the gateway plans each request through `FaultyRequest.plan`. The result is an ordinary plan, so
the gateway renders, counts and logs the response like any other.

A request's *members* are the single reads and writes in it: one for PutItem, many for a batch or transaction. A *hit*
is one request that a fault affects. Auto-admin's fault controller counts the hits of all routers, because a fault may
end after a number of them.
"""

import asyncio
from functools import partial
from hashlib import blake2b
from typing import Any, Final, Protocol

from trizone.api.members import RequestMember
from trizone.cluster.failures import failure_of
from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.faults.messages import CountHit, FaultState, UnnumberedCall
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
from trizone.router.core.api import Operation
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, StalePlanError, Work, carry_out, when_planned
from trizone.router.faults import batches, pages
from trizone.router.faults.events import InjectedEvents
from trizone.router.faults.matching import affected, is_on_items, may_affect, members_of
from trizone.router.streams.identifiers import expired_iterator
from trizone.router.transactions.requests import canceled, cancellation_reason, throttle_failure

COUNT_TIMEOUT_S: Final = 10.0
"""The timeout for the fault controller to count a hit."""
_FAILURE_KINDS: Final = ("throttle", "unprocessed", "conflict", "write-conflict", "internal-error", "expired-iterator")


class FaultTarget(Protocol):
    """The gateway's state of a request. `faults` are the kinds that have hit it, for the request feed."""

    faults: tuple[str, ...]

    def drop_reply(self) -> None:
        """Close the connection instead of sending the response."""


class FaultyRequest:
    """One request that arrived while faults were set. It counts as one hit, even if the gateway plans it again."""

    def __init__(
        self,
        agent: FaultAgent,
        state: FaultState,
        events: InjectedEvents,
        operation: Operation,
        target: FaultTarget,
        call: UnnumberedCall | None = None,
    ) -> None:
        self._call = call
        self._agent = agent
        self._faults = state.faults
        self._expired_iterators = state.iterators
        self._events = events
        self._are_events_counted = False
        self._iterator_hash = ""  # of a GetRecords request's shard iterator
        self._operation = operation
        self._target = target
        self._hits: dict[tuple[str, ...], Fault | None] = {}  # the results of `_take_hit`, by its arguments

    def plan(self, body: dict[str, Any], context: RequestContext) -> Plan:
        """Return the operation's own plan if no fault matches, or else one that applies the faults. Raises ApiError."""
        if any(fault.kind == "lose-region" for fault in self._faults.values()):
            self._target.faults += ("lose-region",)
            self._target.drop_reply()
            raise unavailable("A fault has made the region unreachable")
        plan = self._operation.spec.plan(body, context)  # first, so that an invalid request gets its usual error
        return when_planned(plan, partial(self._with_faults, body, context))

    def _with_faults(self, body: dict[str, Any], context: RequestContext, plan: Plan) -> Plan:
        if context.operation == "GetRecords":
            self._iterator_hash = blake2b(body["ShardIterator"].encode(), digest_size=8).hexdigest()
            if self._iterator_hash in self._expired_iterators:
                self._target.faults += ("expired-iterator",)
                raise expired_iterator()
        faults = {id_: fault for id_, fault in self._faults.items() if may_affect(fault, self._operation)}
        members = members_of(self._operation, body) if faults else []
        self._faults = {id_: fault for id_, fault in faults.items() if affected(fault, self._operation, members)}
        return Work(partial(self._run, body, context, members)) if self._faults else plan

    async def _run(self, body: dict[str, Any], context: RequestContext, members: list[RequestMember]) -> bytes:
        """Execute or fail the request, and then delay or drop its response, as the matching faults demand."""
        if is_on_items(self._operation) and not await _tables_exist(context, members):
            return await self._execute(body, context)  # it fails as usual, and uses up no hit
        slow, failure = await self._take_hit("slow"), await self._take_hit(*_FAILURE_KINDS)
        if slow or failure or any(fault.kind == "lost-reply" for fault in self._faults.values()):
            # Trizone recognizes an SDK's retry and DynamoDB does not. Under a fault, users need DynamoDB's behaviour.
            context = context.without_invocation_id()
        delay = (slow.delay or 0.0) if slow else 0.0
        try:
            response = await (self._fail(failure, body, context, members) if failure else self._answer(body, context))
        except ApiError as error:
            await asyncio.sleep(0.0 if isinstance(error, StalePlanError) else delay)  # a new plan brings its own delay
            raise
        if not failure and await self._take_hit("lost-reply"):
            self._target.drop_reply()
        await asyncio.sleep(delay)
        return response

    async def _take_hit(self, *kinds: str) -> Fault | None:
        """Have the controller count a hit, and return the oldest matching fault of these kinds with requests left."""
        if kinds not in self._hits:
            ids = [id_ for id_, fault in self._faults.items() if fault.kind in kinds]
            count = CountHit(ids, self._iterator_hash, self._call)
            try:
                counted = await self._agent.command(count, COUNT_TIMEOUT_S) if ids else []
            except FaultError:
                counted = []  # the faults have ended with their controller
            self._hits[kinds] = counted[0].fault if counted else None
            self._target.faults += tuple(each.fault.kind for each in counted[:1])
        return self._hits[kinds]

    async def _execute(self, body: dict[str, Any], context: RequestContext) -> bytes:
        """Plan and run the request as if there were no faults."""
        return await carry_out(self._operation.spec.plan(body, context), context.executor)

    async def _answer(self, body: dict[str, Any], context: RequestContext) -> bytes:
        """Run the request, and end its page early if a fault asks for that and the page allows it."""
        response, execute = await self._execute(body, context), partial(self._execute, context=context)
        for fault in self._faults.values():
            if fault.kind == "short-page":
                page = await pages.short_page(body, response, fault.items, execute)
            else:
                page = await pages.empty_page(body, context, execute) if fault.kind == "empty-page" else None
            if page is not None and await self._take_hit(fault.kind):
                return page
        return response

    async def _fail(
        self, fault: Fault, body: dict[str, Any], context: RequestContext, members: list[RequestMember]
    ) -> bytes:
        """Fail the members that the fault affects. Raises ApiError, unless the request is a batch that reports them.

        Only a batch executes its other members. It returns the affected ones as unprocessed or as failed statements.
        """
        operation, group = context.operation, self._operation.spec.group
        if fault.kind == "internal-error" or not is_on_items(self._operation):
            raise _request_error(fault, operation)
        errors = {i: _member_error(fault, members[i], context) for i in affected(fault, self._operation, members)}
        if not self._are_events_counted and fault.kind != "write-conflict":
            self._are_events_counted = True
            for i, error in errors.items():
                self._events.count(members[i].table, error)
        if group == "transaction" and (len(members) > 1 or fault.kind == "conflict"):
            raise canceled(len(members), {i: cancellation_reason(_as_failure(error)) for i, error in errors.items()})
        # A batch fails as a whole only if no member is left. BatchExecuteStatement always reports each statement.
        if group != "batch" or (len(errors) == len(members) and operation != "BatchExecuteStatement"):
            raise errors[0]
        response = await self._execute(batches.only(operation, body, lambda i: i not in errors), context)
        if operation == "BatchExecuteStatement":
            return batches.with_failed_statements(response, members, errors)
        return batches.with_unprocessed(operation, response, batches.only(operation, body, errors.__contains__))


async def _tables_exist(context: RequestContext, members: list[RequestMember]) -> bool:
    """Return whether all of the members' tables exist, refreshing the catalog if one is unknown."""
    names = {member.table for member in members if member.table}
    if not all(map(context.catalog.find, names)):
        await context.catalog.refresh()
    return all(map(context.catalog.find, names))


def _request_error(fault: Fault, operation: str) -> ApiError:
    """Return the error with which the fault fails a whole request."""
    if fault.kind != "throttle":
        return internal() if fault.kind == "internal-error" else expired_iterator()
    return limit_exceeded("Rate exceeded") if operation == "GetRecords" else control_plane_throttled()


def _member_error(fault: Fault, member: RequestMember, context: RequestContext) -> ApiError:
    """Return the conflict or throttling error with which the fault fails one member."""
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


def _as_failure(error: ApiError) -> storage_pb2.Failure:
    """Convert the error of a transaction's action to the form in which a storage node would report it."""
    return throttle_failure(error) if isinstance(error, ThrottledError) else failure_of(error)
