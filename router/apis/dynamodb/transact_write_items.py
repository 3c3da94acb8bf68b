"""TransactWriteItems: up to 100 actions on items of any tables, all done or none.

This file validates the actions and builds their messages to storage nodes; `Coordinator` commits them. `Steps` are
generators, at whose `yield` a large request lets others run.
"""

from collections.abc import Sequence
from hashlib import blake2b
from typing import Any

import msgspec
import orjson

from trizone.api.large_values import sized_item_in_steps, with_canonical_values
from trizone.api.members import transaction_items
from trizone.cluster.runtime.json_steps import encoded_each
from trizone.cluster.runtime.steps import Steps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, in_current_wording, validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.key_rules import check_key_paths, check_update_keys
from trizone.dynamo.indexes import check_put_size
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size, item_too_large, update_too_large, value_size
from trizone.dynamo.keys import row_key, validate_index_keys, validate_item_key, validate_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item, dump
from trizone.router.access.permissions import on_transaction
from trizone.router.core.api import OperationSpec
from trizone.router.core.conditions import wire_condition, wire_update
from trizone.router.core.consumed import body_of, is_brief
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.core.request_weight import Weight
from trizone.router.items.tables import with_tables
from trizone.router.items.transaction_checks import (
    Invalid,
    action_key,
    check_items_once,
    check_regions,
    compile_action,
    raise_invalid,
)
from trizone.router.tables.strong import check_transactional
from trizone.router.transactions.answers import collections, write_capacity
from trizone.router.transactions.coordinator import Coordinator, TransactionIdentity
from trizone.router.transactions.requests import TransactionAction

PAYLOAD_SIZE_MAX = 4 << 20
"""DynamoDB's bytes of what a request carries: items of puts, and keys and values of the rest."""

_RESPONSE_OPTIONS = ("ReturnConsumedCapacity", "ReturnItemCollectionMetrics")
# The operation by whose rules an action is validated. A condition check has the same parameters as a DeleteItem.
_SINGLE = {"Put": "PutItem", "Update": "UpdateItem", "Delete": "DeleteItem", "ConditionCheck": "DeleteItem"}


class _Action(msgspec.Struct):
    """One action as it was sent: its kind, parameters, expressions, and item or key.

    `size` counts towards `PAYLOAD_SIZE_MAX`: it is `item_size` plus the size of the expressions' values.
    """

    kind: str
    parameters: dict[str, Any]
    compiled: Compiled
    item: Item
    item_size: int
    size: int


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Validate and plan a TransactWriteItems request. Raises ApiError."""
    return context.plan_in_steps(_plan(body, context))


def _plan(body: dict[str, Any], context: RequestContext) -> Steps[Plan]:
    check_regions("TransactWriteItems", body, context.region)
    actions = []
    for member in body["TransactItems"]:
        actions.append((yield from _action(member, is_large=context.is_large)))
        yield
    if (size := sum([action.size for action in actions])) > PAYLOAD_SIZE_MAX:
        raise validation(f"Transaction payload size cannot exceed 4MB. Payload Size: {size}")

    def for_tables(tables: dict[str, Table]) -> Steps[Plan]:
        check_transactional(tables.values())
        members = yield from _members(actions, tables)
        sent = body["TransactItems"]
        # The actions are hashed, to match a retry to its token. Large ones are first encoded one by one, with pauses.
        if context.is_large:
            sent = yield from encoded_each(sent, orjson.OPT_SORT_KEYS)
        identity = identity_of(context, body.get("ClientRequestToken"), payload_of(body, sent))

        async def run() -> bytes:
            outcome = await Coordinator(context, members, identity, brief=is_brief(body)).run()
            return body_of(
                write_capacity(members, outcome, body.get("ReturnConsumedCapacity")),
                collections(members, outcome, body.get("ReturnItemCollectionMetrics")),
            )

        return Work(run)

    names = list({action.parameters["TableName"]: None for action in actions})
    return with_tables(context, names, lambda tables: context.plan_in_steps(for_tables(tables)))


def payload_of(body: dict[str, Any], actions: object) -> object:
    """The data that must match between requests with one token: its `actions` and the response options.

    Without such options it is the actions alone, as in the tokens that version 0.1.0 stored.
    """
    options = {name: body[name] for name in _RESPONSE_OPTIONS if body.get(name, "NONE") != "NONE"}
    return [actions, options] if options else actions


def identity_of(context: RequestContext, token: str | None, payload: object) -> TransactionIdentity:
    """A transaction's idempotency key (account and token, or the request's own id) and its payload hash."""
    # Without a token, use two operation ids: 64-bit hashes that all attempts of one SDK call share.
    source = (str(context.operation_id(1)), str(context.operation_id(2))) if token is None else (context.account, token)
    digest = blake2b(digest_size=16)
    for part in source:
        digest.update(len(part).to_bytes(4, "big") + part.encode())
    hashed = blake2b(orjson.dumps(payload, option=orjson.OPT_SORT_KEYS), digest_size=16)
    return TransactionIdentity(digest.digest(), hashed.digest(), token is not None)


# --- checks without the table ---


def _action(member: dict[str, Any], *, is_large: bool) -> Steps[_Action]:
    if len(member) > 1:  # shape validation has dropped null and unknown members
        raise validation("TransactItems can only contain one of Check, Put, Update or Delete")
    ((kind, parameters),) = member.items()
    compiled = compile_action(_SINGLE[kind], (yield from with_canonical_values(parameters)) if is_large else parameters)
    if kind == "Put":
        item, size = yield from _item_of(parameters)
    else:
        item = action_key(parameters)
        size = item_size(item)
    if compiled.update is not None and compiled.update_size > ITEM_SIZE_MAX:
        raise update_too_large()
    return _Action(kind, parameters, compiled, item, size, size + sum(map(value_size, compiled.values)))


def _item_of(put: dict[str, Any]) -> Steps[tuple[Item, int]]:
    """Return a put's canonical item and its size. Raises ApiError."""
    try:
        item, size = yield from sized_item_in_steps(put["Item"])
    except ApiError as error:
        raise in_current_wording(error) from None
    if size > ITEM_SIZE_MAX:
        raise item_too_large()
    return item, size


# --- checks against the table ---


def _members(actions: Sequence[_Action], tables: dict[str, Table]) -> Steps[list[TransactionAction]]:
    members: list[TransactionAction] = []
    invalid: Invalid = {}
    for index, action in enumerate(actions):
        table = tables[action.parameters["TableName"]]
        try:
            members.append(_member(index, action, table))
        except ApiError as error:
            invalid[index] = error.detached()
        yield
    check_items_once(members)
    raise_invalid(len(actions), invalid)
    return members


def _member(index: int, action: _Action, table: Table) -> TransactionAction:
    check_key_paths(action.compiled, table)
    if action.kind == "Put":
        return _put(index, action, table)
    validate_key(table, action.item)
    row = row_key(table.keys, table.attribute_types, action.item)
    if action.kind == "Update":
        sent = storage_pb2.Action(update=_update(row, action, table))
    elif action.kind == "Delete":
        sent = storage_pb2.Action(delete=storage_pb2.Delete(key=row, condition=_condition(action)))
    else:
        sent = storage_pb2.Action(check=storage_pb2.Check(key=row, condition=_condition(action)))
    return TransactionAction(index, table, action.item, row, sent)


def _put(index: int, action: _Action, table: Table) -> TransactionAction:
    item = action.item
    validate_item_key(table, item)
    validate_index_keys(table, item)
    check_put_size(table, item, action.item_size)
    row = row_key(table.keys, table.attribute_types, item)
    sent = storage_pb2.Action()
    put = sent.put  # filled in place: the constructor would copy the item twice more
    put.key, put.item, put.size = row, dump(item), action.item_size
    if (condition := _condition(action)) is not None:
        put.condition.CopyFrom(condition)
    return TransactionAction(index, table, item, row, sent)


def _update(row: bytes, action: _Action, table: Table) -> storage_pb2.Update:
    if action.compiled.update is not None:
        check_update_keys(action.compiled.update, table.keys)
        validate_index_keys(table, _assigned(action.compiled), before={})
    return wire_update(row, action.item, action.compiled, action.parameters)


def _assigned(compiled: Compiled) -> Item:
    """The top-level attributes that an update sets to values from the request."""
    return {
        str(change.path.steps[0]): compiled.values[change.operand.slot]
        for change in compiled.update or ()
        if isinstance(change, tree.Set) and isinstance(change.operand, tree.Value) and len(change.path.steps) == 1
    }


def _condition(action: _Action) -> storage_pb2.Condition | None:
    return wire_condition(action.compiled, action.parameters)


SPEC = OperationSpec(
    plan,
    on_transaction,
    "data",
    transaction_items,
    "transaction",
    actions=("PutItem", "UpdateItem", "DeleteItem", "ConditionCheckItem"),
    weight=Weight(member=b'"TableName"', has_few_calls=True),
)
