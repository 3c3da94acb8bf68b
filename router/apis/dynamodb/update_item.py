"""UpdateItem: updates an item's attributes, or creates the item.

The plan is one call to the partition that owns the item's key, whose leader evaluates the condition and the update.
"""

from typing import Any

from trizone.api.members import one_item
from trizone.dynamo.errors import ApiError, in_envelope
from trizone.dynamo.expressions.key_rules import check_key_paths, check_update_keys
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.item import ITEM_SIZE_MAX, update_too_large
from trizone.dynamo.keys import row_key, validate_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import canonical_item
from trizone.router.access.permissions import on_item
from trizone.router.core.api import OperationSpec
from trizone.router.core.conditions import wire_update
from trizone.router.core.consumed import is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Plan, Single
from trizone.router.core.replies import write_body
from trizone.router.core.request_weight import FEW_CALLS
from trizone.router.items.tables import with_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan an UpdateItem request. Raises ApiError."""
    try:
        return _plan(body, context)
    except ApiError as error:
        # DynamoDB prefixes some texts with "1 validation error detected".
        raise in_envelope(error) from None


def _plan(body: dict[str, Any], context: RequestContext) -> Plan:
    compiled = compile_request("UpdateItem", body)
    key = canonical_item(body["Key"])

    def for_table(table: Table) -> Plan:
        validate_key(table, key)
        check_key_paths(compiled, table)
        if compiled.update is not None:
            check_update_keys(compiled.update, table.keys)
            if compiled.update_size > ITEM_SIZE_MAX:
                raise update_too_large()
        row = row_key(table.keys, table.attribute_types, key)
        update = wire_update(row, key, compiled, body)
        # By the operation id and the tag, the partition recognizes a retry. A brief reply omits the costs of indexes.
        call = Call(
            table,
            row,
            update,
            context.operation_id(),
            request_id=context.request_id,
            brief=is_brief(body),
            tag=context.tag,
        )
        return Single(call, lambda reply: write_body(reply, body, table, key))

    return with_table(context, body["TableName"], for_table)


SPEC = OperationSpec(plan, on_item, "data", one_item, weight=FEW_CALLS)
