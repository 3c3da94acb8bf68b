"""Evaluates conditions and writes on one item: pure functions from the old item to the new item or a failure.

Only the leader evaluates a write, through `Items.evaluate` or the pipeline's fast path. The log holds the outcome, so
the other replicas just store it. The router has already validated the request and compiled its expressions into encoded
trees. An item's *body* is its canonical JSON; its *stored* bytes add a header.
"""

from functools import lru_cache

import msgspec
import orjson

from trizone.cluster.requests.writes import ItemWrite, PlainPut
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.errors import ApiError, condition_failed
from trizone.dynamo.expressions import condition as conditions
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions import update as updates
from trizone.dynamo.expressions.lazy_item import LazyItem, view_of
from trizone.dynamo.indexes import local_entries_size
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size, update_too_large
from trizone.dynamo.keys import validate_index_keys
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, Item, ItemView, dump, load


class OldItem(msgspec.Struct, frozen=True):
    """The item before the write: its stored bytes, or None if it does not exist."""

    stored: bytes | None
    size: int
    """The size by DynamoDB's rules, 0 when there is no item."""

    @property
    def body(self) -> bytes:
        """Canonical JSON, empty when there is no item."""
        return b"" if self.stored is None else codec.body_of(self.stored)

    def item(self) -> ItemView:
        """Return the item, {} when there is none."""
        return {} if self.stored is None else view_of(codec.body_of(self.stored), self.size)


class Changed(msgspec.Struct, frozen=True):
    """A successful write: the new body (None for a delete), its size, and the attributes for ReturnValues."""

    body: bytes | None
    size: int
    attributes: bytes


class Unchanged(msgspec.Struct, frozen=True):
    """A write that succeeds without a change: a passed check, or a delete or removal on a missing item."""


class Refused(msgspec.Struct, frozen=True):
    """A write that fails with this error, and leaves the item as it is."""

    error: ApiError


type Outcome = Changed | Unchanged | Refused


def decide_put(put: storage_pb2.Put, old: OldItem) -> Outcome:
    """Evaluate a PutItem, which replaces the whole item if its condition holds."""
    if put.HasField("condition") and (refused := _check_condition(put.condition, old)) is not None:
        return refused
    return Changed(put.item, put.size, old.body if put.return_old else b"")


def decide_delete(delete: storage_pb2.Delete, old: OldItem) -> Outcome:
    """Evaluate a DeleteItem. A missing item is no error."""
    refused = _check_condition(delete.condition, old)
    if refused is not None:
        return refused
    if old.stored is None:
        return Unchanged()
    return Changed(None, 0, old.body if delete.return_old else b"")


def decide_check(check: storage_pb2.Check, old: OldItem) -> Outcome:
    """Evaluate a transaction's ConditionCheck, which never changes the item."""
    return _check_condition(check.condition, old) or Unchanged()


def decide_update(update: storage_pb2.Update, old: OldItem, table: Table | None = None) -> Outcome:
    """Evaluate an UpdateItem on the old item. A missing item is created, unless every action is a removal.

    The result is validated against the indexes of `table`, which is None if there are none.
    """
    before = old.item()
    values: list[AttributeValue] = orjson.loads(update.values) if update.values else []
    if update.condition and not conditions.holds(tree.decode_condition(update.condition), before, values):
        return Refused(condition_failed(load(old.body) if update.condition_return_old and before else None))
    actions = tree.decode_update(update.tree) if update.tree else ()
    if old.stored is None and not updates.creates_item(actions):
        return Unchanged()
    # `before` is a dict, or a `LazyItem` that decodes attributes on demand.
    # The actions work on a dict, which needs only the attributes that they name.
    named = before if type(before) is dict else {name: before[name] for name in _names(update.tree) if name in before}
    try:
        result = updates.apply_update(actions, named if before else load(update.key_attributes), values)
    except ApiError as error:
        return Refused(error.detached())
    after: ItemView
    if type(before) is LazyItem:
        after, size = before.replacing(named, result.item, old.size)
    else:
        after, size = result.item, item_size(result.item)
    if size > ITEM_SIZE_MAX:
        return Refused(update_too_large())
    if table is not None and (refused := _check_indexes(table, before, after, size)) is not None:
        return refused
    body = after.dump() if type(after) is LazyItem else dump(result.item)
    return Changed(body, size, _return_values(update.return_values, old, named, body, result))


def decide_write(write: ItemWrite, old: OldItem, table: Table | None) -> Outcome:
    """Evaluate a write of any kind. `table` is as for `decide_update`; a `PlainPut` has no condition."""
    if isinstance(write, storage_pb2.Update):
        return decide_update(write, old, table)
    if isinstance(write, storage_pb2.Put):
        return decide_put(write, old)
    if isinstance(write, PlainPut):
        return Changed(write.item, write.size, b"")
    return decide_delete(write, old) if isinstance(write, storage_pb2.Delete) else decide_check(write, old)


@lru_cache(maxsize=1024)
def _names(update: bytes) -> set[str]:
    """Return the attributes that an encoded update reads or changes."""
    return tree.attributes_of(tree.decode_update(update) if update else ())


def _check_indexes(table: Table, before: ItemView, after: ItemView, size: int) -> Refused | None:
    """Refuse an update that sets an invalid index key, or is too large together with its local index entries."""
    try:
        validate_index_keys(table, after, before)
    except ApiError as error:
        return Refused(error.detached())
    if size + local_entries_size(table, after, size) > ITEM_SIZE_MAX:
        return Refused(update_too_large())
    return None


def _return_values(mode: int, old: OldItem, before: Item, body: bytes, result: updates.UpdateResult) -> bytes:
    """Return the JSON of the attributes that the update's ReturnValues asks for; empty if there are none."""
    if mode == storage_pb2.Update.NONE:
        return b""
    if mode == storage_pb2.Update.ALL_OLD:
        return old.body
    if mode == storage_pb2.Update.ALL_NEW:
        return body
    if mode == storage_pb2.Update.UPDATED_OLD:
        attributes = updates.updated_old(before, result)
    else:
        attributes = updates.updated_new(result)
    return dump(attributes) if attributes else b""


def _check_condition(condition: storage_pb2.Condition, old: OldItem) -> Refused | None:
    """Return the refusal if the condition fails on the old item, or None if it holds or is empty."""
    if not condition.tree:
        return None
    before = old.item()
    values: list[AttributeValue] = orjson.loads(condition.values) if condition.values else []
    if conditions.holds(tree.decode_condition(condition.tree), before, values):
        return None
    return Refused(condition_failed(load(old.body) if condition.return_old and before else None))
