"""GetItem: reads one item, or parts of it."""

from collections.abc import Sequence
from typing import Any

import orjson

from trizone.api.members import one_item
from trizone.cluster.cost import item_cost, read_size
from trizone.cluster.failures import error_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, in_current_wording
from trizone.dynamo.expressions.key_rules import check_key_paths
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.keys import row_key, validate_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import canonical_item
from trizone.router.access.permissions import on_item
from trizone.router.core.api import OperationSpec
from trizone.router.core.consumed import body_of, consumed_member, is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.forms import FoundItem, KeySource, WantedRow
from trizone.router.core.plan import Call, Plan, Single
from trizone.router.core.request_weight import FEW_CALLS
from trizone.router.items.tables import with_table


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a GetItem request. Raises ApiError."""
    try:
        compiled = compile_request("GetItem", body)
        key = canonical_item(body["Key"])
    except ApiError as error:
        # DynamoDB has two wordings of some validation errors, and this operation uses the newer.
        raise in_current_wording(error) from None
    consistent = body.get("ConsistentRead", False)

    def for_table(table: Table) -> Plan:
        check_key_paths(compiled, table)
        validate_key(table, key)
        row = row_key(table.keys, table.attribute_types, key)
        get = storage_pb2.Get()
        get.key, get.consistent, get.projection = row, consistent, compiled.encoded_projection
        # A read has no operation id (0), and any replica may answer it unless it is consistent.
        call = Call(table, row, get, 0, not consistent, context.request_id)
        # Unless the client asks for consumed capacity, the node need not work out what the item's vectors cost.
        if table.vector_indexes:
            call.brief = is_brief(body)
        return Single(call, lambda reply: _body(reply, body, table))

    return with_table(context, body["TableName"], for_table)


def _body(reply: storage_pb2.Reply, body: dict[str, Any], table: Table) -> bytes:
    """Return the response. The node sends the item as JSON, or b"" if there is none."""
    if reply.HasField("failure"):
        raise error_of(reply.failure)
    item = reply.item.item
    if "ReturnConsumedCapacity" not in body:
        return b'{"Item":%b}' % item if item else b"{}"
    return _with_capacity(item, read_size(reply.item), body, table)


def _with_capacity(item: bytes, size: int, body: dict[str, Any], table: Table) -> bytes:
    """Return the response to a request with ReturnConsumedCapacity. `size` is that of the whole item."""
    cost = item_cost(size, consistent=body.get("ConsistentRead", False))
    return body_of(
        b',"Item":' + item if item else b"",
        consumed_member(table, cost, body["ReturnConsumedCapacity"]),
    )


class _GetItemForm:
    """A request without its key: the `Form` of this operation."""

    def __init__(self, body: dict[str, Any], context: RequestContext) -> None:
        planned = plan(body, context)
        assert isinstance(planned, Single)
        table, get = planned.call.table, planned.call.operation
        assert isinstance(get, storage_pb2.Get)
        self._source = KeySource(table, get.consistent, get.projection)
        self._body = {**body, "Key": None}
        self.sources: Sequence[KeySource] = (self._source,)

    @staticmethod
    def text_of(body: dict[str, Any]) -> bytes:
        return orjson.dumps({**body, "Key": None})

    def rows_of(self, body: dict[str, Any]) -> Sequence[WantedRow]:
        return ((self._source, self._source.row_of(body["Key"])),)

    def response(self, _rows: Sequence[WantedRow], items: Sequence[FoundItem]) -> bytes:
        ((item, size),) = items
        if "ReturnConsumedCapacity" not in self._body:
            return b'{"Item":%b}' % item if item else b"{}"
        return _with_capacity(item, size, self._body, self._source.table)


SPEC = OperationSpec(plan, on_item, "data", one_item, weight=FEW_CALLS, form=_GetItemForm)
