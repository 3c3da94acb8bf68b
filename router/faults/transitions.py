"""Applies the fault slow-table, which keeps tables CREATING, UPDATING or DELETING.

The change itself is made at once, so nothing is lost or left half done when the fault ends. Only the routers' answers
differ. Before a router makes the change, it announces a `Transition` through the fault controller to all routers. They
show it as soon as their catalog has the change, so no client sees the final state first. `busy_tables.py` has the
rules.
"""

from collections.abc import Mapping
from contextlib import suppress
from copy import deepcopy
from functools import partial
from typing import Any, Final

import orjson
from msgspec.structs import replace

from trizone.api.tables.table_description import describe
from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.faults.messages import TRANSITIONS_MAX, BeginTransition, CancelTransition, FaultState, Transition
from trizone.cluster.faults.model import Fault, FaultError
from trizone.dynamo.errors import ApiError, limit_exceeded
from trizone.dynamo.reasons import Reason
from trizone.router.apis.dynamodb.list_tables import page_of
from trizone.router.core.api import Operation
from trizone.router.core.catalog import RouterCatalog
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work, carry_out, when_planned
from trizone.router.faults import busy_tables
from trizone.router.faults.injection import COUNT_TIMEOUT_S
from trizone.router.faults.matching import TABLE_CHANGES, is_on_items, members_of
from trizone.router.tables.table_lookup import own_table_name

_NO_TABLE_ID: Final = "none"
"""As a request's `fixed_id`, it makes every table count as missing."""


class TableTransitions:
    """One router's view of the slow-table faults, and of the transitions that they hold."""

    def __init__(self, agent: FaultAgent, catalog: RouterCatalog) -> None:
        self._agent = agent
        self._catalog = catalog
        self._faults: dict[int, Fault] = {}
        self._transitions: Mapping[str, Transition] = {}
        self._by_table: dict[str, list[Transition]] = {}

    @property
    def active(self) -> bool:
        """Whether such a fault is set. A transition never outlasts its fault."""
        return bool(self._faults)

    def apply(self, state: FaultState) -> None:
        """Follow the active faults."""
        self._faults = {id_: fault for id_, fault in state.faults.items() if fault.kind == "slow-table"}
        self._transitions, self._by_table = state.transitions, {}
        for each in state.transitions.values():
            self._by_table.setdefault(each.table, []).append(each)
        self._catalog.creating = {each.table_id for each in state.transitions.values() if each.status == "CREATING"}

    def plan(self, operation: Operation, body: dict[str, Any], context: RequestContext, *, waits: bool = False) -> Plan:
        """Return the operation's own plan, unless the request may begin or meet a transition. Raises ApiError.

        If it `waits`, a request that begins a transition is answered at its end.
        """
        plan = operation.spec.plan(body, context)  # first, so that an invalid request gets its usual error
        return when_planned(plan, partial(self._with_transitions, operation, body, context, waits=waits))

    def _with_transitions(
        self, operation: Operation, body: dict[str, Any], context: RequestContext, plan: Plan, *, waits: bool
    ) -> Plan:
        """Return `plan`, or one that applies transitions if the request concerns an affected table."""
        # Only the APIs other than DynamoDB and its Streams have a prefix.
        if operation.api.prefix:
            return plan
        if operation.name == "ListTables":
            return Work(partial(self._list_tables, body))
        if is_on_items(operation):
            reads = {(each.table, each.index_name) for each in members_of(operation, body)} if self._by_table else ()
            is_held = any(
                each.status == "CREATING" or index in each.indexes
                for name, index in reads
                for each in self._by_table.get(name, ())
            )
            return Work(partial(self._on_items, operation, body, context)) if is_held else plan
        names = _tables_named(operation, body, context)
        if any(name in self._by_table or self._matching(operation, name) for name in names):
            return Work(partial(self._on_table, operation, body, context, names, waits=waits))
        return plan

    def _matching(self, operation: Operation, name: str) -> list[int]:
        """Return the ids of the faults that would hold this request's change."""
        faults = self._faults.items() if operation.name in TABLE_CHANGES else ()
        return [id_ for id_, each in faults if each.table in (None, name) and each.operation in (None, operation.name)]

    async def _catch_up(self) -> None:
        """Learn all that another router may have told the client already."""
        await self._catalog.refresh()
        await self._agent.catch_up(COUNT_TIMEOUT_S)

    def _shown(self, name: str) -> list[Transition]:
        """Return the table's announced transitions whose changes have reached this router's catalog."""
        return [each for each in self._by_table.get(name, ()) if busy_tables.is_shown(each, self._catalog.topology)]

    async def _list_tables(self, body: dict[str, Any]) -> bytes:
        await self._catch_up()
        return page_of(sorted({*self._catalog.topology.table_names(), *filter(self._shown, self._by_table)}), body)

    async def _on_items(self, operation: Operation, body: dict[str, Any], context: RequestContext) -> bytes:
        """Refuse a read of a new index. The catalog hides a table that is CREATING, so each operation misses it."""
        await self._catch_up()
        # Batches and transactions, which have a `group`, cannot read indexes.
        for member in members_of(operation, body) if not operation.spec.group else ():
            for each in self._shown(member.table):
                if error := busy_tables.refused_index_read(each, operation.name, member.index_name):
                    raise error
        return await _execute(operation, body, context)

    async def _on_table(
        self, operation: Operation, body: dict[str, Any], context: RequestContext, names: list[str], *, waits: bool
    ) -> bytes:
        """Refuse or run a request of the control plane, and show the transitions in its response."""
        await self._catch_up()
        shown = [each for name in names for each in self._shown(name)]
        for each in shown:
            if error := busy_tables.refusal(each, operation.name, body):
                raise error
        if operation.name == "DescribeTable":
            if deleted := next((each for each in shown if each.status == "DELETING"), None):
                return _showing(shown, {"Table": deepcopy(deleted.description)}, "Table")
            return _showing(shown, orjson.loads(await _execute(operation, body, context)), "Table")
        if any(each.status == "CREATING" for each in shown):
            context = replace(context, fixed_id=_NO_TABLE_ID)
        response = await self._change(operation, body, context, names[0])
        if waits:
            await self._agent.until(lambda state: context.request_id not in state.transitions)
        if operation.name == "UpdateTable" and shown:
            earlier = [each for each in shown if busy_tables.is_shown(each, self._catalog.topology)]
            return _showing(earlier, orjson.loads(response), "TableDescription")
        return response

    async def _change(self, operation: Operation, body: dict[str, Any], context: RequestContext, name: str) -> bytes:
        """Run the request, after announcing its transition if a fault asks for one. A failed request is no hit."""
        if not (ids := self._matching(operation, name)):
            return await _execute(operation, body, context)
        if operation.name == "CreateTable":
            # Choose the TableId now, because the announcement must name it.
            context = replace(context, fixed_id=context.new_id())
        if not (phases := _phases(operation.name, name, body, context)):
            return await _execute(operation, body, context)
        if len(self._transitions) >= TRANSITIONS_MAX:
            raise limit_exceeded(
                f"Subscriber limit exceeded: Only {TRANSITIONS_MAX} tables can be created, updated, or deleted "
                "simultaneously",
                Reason.BUSY,
            )
        await self._tell(BeginTransition(ids, context.request_id, phases))
        try:
            return await _execute(operation, body, context)
        except ApiError:
            await self._tell(CancelTransition(context.request_id))
            raise

    async def _tell(self, action: BeginTransition | CancelTransition) -> None:
        with suppress(FaultError):  # the faults have ended with their controller
            await self._agent.command(action, COUNT_TIMEOUT_S)


def _tables_named(operation: Operation, body: dict[str, Any], context: RequestContext) -> list[str]:
    """Return the tables that a request of the control plane concerns or would create. Raises ApiError for an ARN."""
    named = body.get("TableCreationParameters", body).get("TableName")
    if named and operation.name in (*TABLE_CHANGES, "DescribeTable", "DescribeTimeToLive", "ImportTable"):
        return [own_table_name(named, context.region, context.account_id)]
    names = (members_of(operation, body)[0].table, body.get("SourceTableName"), body.get("TargetTableName"))
    return [name for name in names if name]


def _phases(operation: str, name: str, body: dict[str, Any], context: RequestContext) -> list[Transition]:
    """Return the phases of a request's transition, which are none if it must fail or DynamoDB needs no time for it."""
    topology = context.catalog.topology
    if (table := topology.table_named(name)) is None:
        return [Transition(name, context.fixed_id, "CREATING")] if operation == "CreateTable" else []
    described = partial(describe, table, context.region, context.account_id, context.clock.wall())
    if operation == "UpdateTable":
        start = Transition(name, table.table_id, "UPDATING", topology.tables[table.id].version)
        return busy_tables.update_phases(start, body, described)
    return [Transition(name, table.table_id, "DELETING", description=described())] if operation == "DeleteTable" else []


async def _execute(operation: Operation, body: dict[str, Any], context: RequestContext) -> bytes:
    return await carry_out(operation.spec.plan(body, context), context.executor)


def _showing(transitions: list[Transition], response: dict[str, Any], member: str) -> bytes:
    for each in transitions:
        busy_tables.show(each, response[member])
    return orjson.dumps(response)
