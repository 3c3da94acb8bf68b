"""Evaluates conditions and writes on one item: pure functions from the old item to the new item or a failure.

Only the leader evaluates a write, through `Items.evaluate` or the pipeline's fast path. The log holds the outcome, so
the other replicas just store it. The router has already validated the request and compiled its expressions into encoded
trees. An item's *body* is its canonical JSON; its *stored* bytes add a header.

An item with many values is not decoded. Its expressions run on excerpts (`trizone/dynamo/expressions/excerpt.py`).
"""

import msgspec
import orjson

from trizone.cluster.requests.writes import ItemWrite, PlainPut
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.errors import ApiError, condition_failed
from trizone.dynamo.expressions import condition as conditions
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions import update as updates
from trizone.dynamo.expressions.excerpt import dump_excerpt, excerpt_of, reach_of_condition, reach_of_update
from trizone.dynamo.expressions.growth import growth
from trizone.dynamo.expressions.lazy_item import LazyItem, view_of
from trizone.dynamo.indexes import local_entries_size
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size, update_too_large
from trizone.dynamo.keys import validate_index_keys
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, Item, ItemView, dump, load

EXCERPT_BYTES_PER_ACTION = 128
"""Following one action through an excerpt takes as long as decoding, sizing and encoding this much JSON."""


class OldItem(msgspec.Struct, frozen=True):
    """The item before the write: its stored bytes, or None if it does not exist."""

    stored: bytes | None
    size: int
    """The size by DynamoDB's rules, 0 when there is no item."""

    @property
    def body(self) -> bytes:
        """Canonical JSON, empty when there is no item."""
        return b"" if self.stored is None else codec.body_of(self.stored)

    def item(self) -> Item | LazyItem:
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
    if update.condition and not _holds(update.condition, before, values):
        return Refused(condition_failed(load(old.body) if update.condition_return_old and before else None))
    actions = tree.decode_update(update.tree) if update.tree else ()
    if old.stored is None and not updates.creates_item(actions):
        return Unchanged()
    try:
        if isinstance(before, LazyItem):
            changed = _update_large_item(update, actions, values, old, before)
        else:
            changed = _update_item(update, actions, values, old, before or load(update.key_attributes))
        if table is not None:
            _check_indexes(table, before, changed)
    except ApiError as error:
        return Refused(error.detached())
    return changed


def decide_write(write: ItemWrite, old: OldItem, table: Table | None) -> Outcome:
    """Evaluate a write of any kind. `table` is as for `decide_update`; a `PlainPut` has no condition."""
    if isinstance(write, storage_pb2.Update):
        return decide_update(write, old, table)
    if isinstance(write, storage_pb2.Put):
        return decide_put(write, old)
    if isinstance(write, PlainPut):
        return Changed(write.item, write.size, b"")
    return decide_delete(write, old) if isinstance(write, storage_pb2.Delete) else decide_check(write, old)


def _update_item(
    update: storage_pb2.Update, actions: tree.Update, values: list[AttributeValue], old: OldItem, item: Item
) -> Changed:
    """Apply an update to all attributes that matter to its result, or to a missing item's key. Raises ApiError."""
    result = updates.apply_update(actions, item, values)
    size = item_size(result.item)
    if size > ITEM_SIZE_MAX:
        raise update_too_large()
    body = dump(result.item)
    return Changed(body, size, _return_values(update.return_values, old, item, body, result))


def _update_large_item(
    update: storage_pb2.Update, actions: tree.Update, values: list[AttributeValue], old: OldItem, item: LazyItem
) -> Changed:
    """Apply an update to an item with many values, in the way that decodes the least. Raises ApiError."""
    length = len(old.stored or b"")
    if len(actions) * EXCERPT_BYTES_PER_ACTION > length:
        return _update_item(update, actions, values, old, load(old.body))
    reach = reach_of_update(update.tree)
    discarded = {name for name, below in reach.below.items() if below.is_discarded and name in item}
    discards_most = 2 * sum([len(item.encoded[name]) for name in discarded]) > length
    if discards_most and update.return_values != storage_pb2.Update.UPDATED_OLD:
        rest = {name: value for name, value in item.encoded.items() if name not in discarded}
        return _update_item(update, actions, values, old, load(dump_excerpt(rest)))
    return _update_excerpt(update, actions, values, old, item)


def _update_excerpt(
    update: storage_pb2.Update, actions: tree.Update, values: list[AttributeValue], old: OldItem, item: LazyItem
) -> Changed:
    """Apply an update to an excerpt of the item, whose size then follows from the old one. Raises ApiError."""
    reach = reach_of_update(update.tree)
    excerpt = excerpt_of(item.encoded, reach, values)
    try:
        result = updates.apply_update(actions, excerpt, values)
    except ApiError:
        # The stand-ins are smaller than their values, whose size may cause an error that takes precedence.
        updates.apply_update(actions, {name: item[name] for name in reach.below if name in item}, values)
        raise
    size = old.size + growth(actions, excerpt, result, values)
    if size > ITEM_SIZE_MAX:
        raise update_too_large()
    body = dump_excerpt(result.item)
    if update.return_values == storage_pb2.Update.UPDATED_NEW and _shifts_elements(result):
        result = msgspec.structs.replace(result, item=load(body))  # its paths may now lead into stand-ins
    return Changed(body, size, _return_values(update.return_values, old, excerpt, body, result))


def _shifts_elements(result: updates.UpdateResult) -> bool:
    """Return whether one of an update's several actions has removed an element from a list."""
    removed = [path for path, value in zip(result.touched, result.values, strict=True) if value is None]
    return len(result.touched) > 1 and any(isinstance(path.steps[-1], int) for path in removed)


def _check_indexes(table: Table, before: ItemView, changed: Changed) -> None:
    """Raise ApiError if an update has set an invalid index key, or is too large with its local index entries."""
    after = view_of(changed.body or b"", changed.size)
    validate_index_keys(table, after, before)
    if changed.size + local_entries_size(table, after, changed.size) > ITEM_SIZE_MAX:
        raise update_too_large()


def _return_values(mode: int, old: OldItem, before: Item, body: bytes, result: updates.UpdateResult) -> bytes:
    """Return the JSON of the attributes that the update's ReturnValues asks for; empty if there are none."""
    if mode == storage_pb2.Update.NONE:
        return b""
    if mode == storage_pb2.Update.ALL_OLD:
        return old.body
    if mode == storage_pb2.Update.ALL_NEW:
        return body
    if mode == storage_pb2.Update.UPDATED_NEW:
        attributes = updates.updated_new(result)
    else:
        attributes = {} if old.stored is None else updates.updated_old(before, result)
    return dump_excerpt(attributes) if attributes else b""


def _holds(condition: bytes, item: ItemView, values: list[AttributeValue]) -> bool:
    """Return whether the encoded condition holds for the item."""
    if type(item) is LazyItem:
        item = excerpt_of(item.encoded, reach_of_condition(condition), values)
    return conditions.holds(tree.decode_condition(condition), item, values)


def _check_condition(condition: storage_pb2.Condition, old: OldItem) -> Refused | None:
    """Return the refusal if the condition fails on the old item, or None if it holds or is empty."""
    if not condition.tree:
        return None
    before = old.item()
    values: list[AttributeValue] = orjson.loads(condition.values) if condition.values else []
    if _holds(condition.tree, before, values):
        return None
    return Refused(condition_failed(load(old.body) if condition.return_old and before else None))
