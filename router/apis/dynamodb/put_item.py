"""Implements PutItem, which creates or replaces an item.

The gateway calls `plan` with a body that has passed the service model's checks. The plan is one call to the partition
that owns the item's key. That partition's leader evaluates the condition, if there is one.
"""

from typing import Any

from trizone.api.large_values import sized_item_in_steps
from trizone.api.members import one_item
from trizone.cluster.requests.writes import PlainPut
from trizone.cluster.runtime.steps import Steps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, in_envelope
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.key_rules import check_key_paths
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.indexes import check_put_size
from trizone.dynamo.item import ITEM_SIZE_MAX, item_too_large, sized_item
from trizone.dynamo.keys import row_key, validate_index_keys, validate_item_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item, dump
from trizone.router.access.permissions import on_item
from trizone.router.core.api import OperationSpec
from trizone.router.core.conditions import check_return_values, wire_condition
from trizone.router.core.consumed import is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Plan, Single
from trizone.router.core.replies import write_body
from trizone.router.core.request_weight import FEW_CALLS
from trizone.router.items.tables import with_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate a PutItem request and return its plan. Raises ApiError."""
    if context.is_large:
        return context.plan_in_steps(_plan_in_steps(body, context))
    try:
        return _plan(body, context, compile_request("PutItem", body), *sized_item(body["Item"]))
    except ApiError as error:
        raise in_envelope(error) from None  # DynamoDB prefixes some texts with "1 validation error detected"


def _plan_in_steps(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    try:
        compiled = compile_request("PutItem", body)
        item, size = yield from sized_item_in_steps(body["Item"])
        yield
        return _plan(body, context, compiled, item, size)
    except ApiError as error:
        raise in_envelope(error) from None


def _plan(body: dict[str, Any], context: RequestContext, compiled: Compiled, item: Item, size: int) -> Plan:
    """Finish the checks that need no table, and then look the table up, so that their errors come first."""
    check_return_values(body)

    def for_table(table: Table) -> Plan:
        """Check the item against the table's keys and indexes, and build the call that writes it."""
        if size > ITEM_SIZE_MAX:
            raise item_too_large()
        check_key_paths(compiled, table)
        validate_item_key(table, item)
        validate_index_keys(table, item)
        check_put_size(table, item, size)
        key = row_key(table.keys, table.attribute_types, item)
        put: PlainPut | storage_pb2.Put
        condition, return_old = wire_condition(compiled, body), body.get("ReturnValues") == "ALL_OLD"
        if condition is None and not return_old:
            put = PlainPut(key, dump(item), size)  # the common case needs no protobuf message
        else:
            put = storage_pb2.Put()
            put.key, put.item, put.size, put.return_old = key, dump(item), size, return_old
            if condition is not None:
                put.condition.CopyFrom(condition)
        # By the operation id and the tag, the partition recognizes a retry. A brief reply omits the costs of indexes.
        call = Call(
            table,
            key,
            put,
            context.operation_id(),
            request_id=context.request_id,
            brief=is_brief(body),
            tag=context.tag,
        )
        return Single(call, lambda reply: write_body(reply, body, table, item))

    return with_table(context, body["TableName"], for_table)


SPEC = OperationSpec(plan, on_item, "data", one_item, weight=FEW_CALLS)
"""Registers the operation: its planner, its permissions, its group, the item that it names, and its queueing weight."""
