"""Compiles PartiQL's INSERT, UPDATE, DELETE and EXISTS into a storage node's write or check of one item.

ExecuteStatement calls `plan_write`; batches and transactions call `write_of`. `values` are the statement's literals and
parameters, to which it refers by index. A `row` is an item's encoded key.
"""

from dataclasses import dataclass
from typing import Any

import orjson

from trizone.api.partiql.planning import item_key
from trizone.api.partiql.schema_checks import check_key_paths, check_key_types, check_one_value_per_key
from trizone.api.partiql.statements import Delete, Exists, Insert, Update
from trizone.cluster.cost import write_cost
from trizone.cluster.failures import error_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.key_rules import check_update_keys
from trizone.dynamo.indexes import check_put_size
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size, item_too_large
from trizone.dynamo.keys import key_of, row_key, validate_index_keys, validate_item_key, validate_key
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, Item, dump
from trizone.router.core.consumed import body_of, consumed_member
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Plan, Single

NO_KEY = "Where clause does not contain a mandatory equality on all key attributes"
NO_CONDITION = "EXISTS() must contain a single item read with additional condition"
DUPLICATE = "Duplicate primary key exists in table"
EXISTS_ALONE = "EXISTS can only be used in ExecuteTransaction write requests."


@dataclass(frozen=True, slots=True)
class StatementWrite:
    """A statement's operation on one item. EXISTS gives a `Check`, which is valid only in a transaction."""

    table: Table
    key: Item
    row: bytes
    operation: storage_pb2.Put | storage_pb2.Update | storage_pb2.Delete | storage_pb2.Check
    inserts: bool = False

    def call(self, context: RequestContext, index: int = 0) -> Call:
        """The write on its own; `index` is its number in a batch."""
        assert not isinstance(self.operation, storage_pb2.Check)
        # By this id and the tag, the partition recognizes a retry and does not write twice.
        operation_id = context.operation_id(index)
        return Call(self.table, self.row, self.operation, operation_id, request_id=context.request_id, tag=context.tag)

    def error(self, error: ApiError) -> ApiError:
        """The error in PartiQL's terms: an INSERT's failed condition means a duplicate item."""
        if self.inserts and error.type == "ConditionalCheckFailedException":
            return ApiError("DuplicateItemException", DUPLICATE)
        return error


def plan_write(
    statement: Insert | Update | Delete,
    values: list[AttributeValue],
    body: dict[str, Any],
    table: Table,
    context: RequestContext,
) -> Plan:
    """Validate and plan an ExecuteStatement request with a write. Raises ApiError."""
    write = write_of(statement, values, table, body)

    def answer(reply: storage_pb2.Reply) -> bytes:
        if reply.HasField("failure"):
            raise write.error(error_of(reply.failure))
        attributes = reply.write.attributes
        return body_of(b',"Items":[%b]' % attributes, _consumed(table, reply.write, body))

    return Single(write.call(context), answer)


def _consumed(table: Table, write: storage_pb2.WriteReply, body: dict[str, Any]) -> bytes:
    return consumed_member(table, write_cost(write, table), body.get("ReturnConsumedCapacity"))


def write_of(
    statement: Insert | Update | Delete | Exists,
    values: list[AttributeValue],
    table: Table,
    body: dict[str, Any],
) -> StatementWrite:
    """Compile a statement into a write on its table. `body`, the request or batch member, supplies
    ReturnValuesOnConditionCheckFailure. Raises ValidationException.
    """
    return_old = body.get("ReturnValuesOnConditionCheckFailure") == "ALL_OLD"
    match statement:
        case Insert():
            return _insert(values[statement.item], table)
        case Update(where=where):
            check_one_value_per_key(where, values, table.keys)
            write = _update(statement, values, table, return_old)
        case Delete(where=where):
            check_one_value_per_key(where, values, table.keys)
            write = _delete(statement, values, table, return_old)
        case Exists():
            where, write = statement.select.where, _check(statement, values, table, return_old)
    check_key_paths(where, table.keys)
    return write


def _insert(value: AttributeValue, table: Table) -> StatementWrite:
    item: Item | None = value.get("M")
    if item is None:
        raise validation("The value of an INSERT has to be a tuple")
    size = item_size(item)
    if size > ITEM_SIZE_MAX:
        raise item_too_large()
    validate_item_key(table, item)
    validate_index_keys(table, item)
    check_put_size(table, item, size)
    row = row_key(table.keys, table.attribute_types, item)
    condition = _wire(_missing(table), [], return_old=False)
    put = storage_pb2.Put(key=row, item=dump(item), size=size, condition=condition)
    return StatementWrite(table, key_of(table, item), row, put, inserts=True)


def _update(statement: Update, values: list[AttributeValue], table: Table, return_old: bool) -> StatementWrite:
    """Compile an UPDATE. Unlike UpdateItem, it fails if the item does not exist."""
    key, rest = _key(statement.where, values, table, NO_KEY)
    check_update_keys(statement.update, table.keys)
    exists: tree.Condition = tree.AttributeExists(tree.Path((table.keys.hash[0],)))
    row = row_key(table.keys, table.attribute_types, key)
    update = storage_pb2.Update(
        key=row,
        key_attributes=dump(key),
        tree=tree.encode(statement.update),
        condition=tree.encode(exists if rest is None else tree.And(exists, rest)),
        values=orjson.dumps(values),
        condition_return_old=return_old,
        return_values=statement.returning or "NONE",
    )
    return StatementWrite(table, key, row, update)


def _delete(statement: Delete, values: list[AttributeValue], table: Table, return_old: bool) -> StatementWrite:
    """Compile a DELETE. The rest of its WHERE clause must hold only if the item exists."""
    key, rest = _key(statement.where, values, table, NO_KEY)
    condition = None if rest is None else _wire(tree.Or(_missing(table), rest), values, return_old)
    row = row_key(table.keys, table.attribute_types, key)
    return_all_old = statement.returning is not None
    return StatementWrite(table, key, row, storage_pb2.Delete(key=row, condition=condition, return_old=return_all_old))


def _check(statement: Exists, values: list[AttributeValue], table: Table, return_old: bool) -> StatementWrite:
    key, rest = _key(statement.select.where, values, table, NO_CONDITION)
    if rest is None:
        raise validation(NO_CONDITION, Reason.INVALID_STATEMENT)
    row = row_key(table.keys, table.attribute_types, key)
    return StatementWrite(table, key, row, storage_pb2.Check(key=row, condition=_wire(rest, values, return_old)))


def _key(
    where: tree.Condition | None, values: list[AttributeValue], table: Table, wrong: str
) -> tuple[Item, tree.Condition | None]:
    """Split a WHERE clause into a valid key and the remaining condition. Without a key, raise the message `wrong`."""
    found = item_key(where, values, table.keys)
    if found is None:
        raise validation(wrong, Reason.INVALID_STATEMENT)
    check_key_types(found[0], table)
    validate_key(table, found[0])
    return found


def _missing(table: Table) -> tree.Condition:
    return tree.AttributeNotExists(tree.Path((table.keys.hash[0],)))


def _wire(condition: tree.Condition, values: list[AttributeValue], return_old: bool) -> storage_pb2.Condition:
    return storage_pb2.Condition(tree=tree.encode(condition), values=orjson.dumps(values), return_old=return_old)
