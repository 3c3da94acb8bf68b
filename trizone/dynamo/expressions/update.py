"""Applies an update to an item.

Updates are atomic: all operands are evaluated on the old item, and all errors are raised before anything changes. The
argument is never modified, and shares its untouched parts with the result.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from trizone.dynamo import number, sets
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions.operands import incorrect_type, value_at, value_of
from trizone.dynamo.expressions.projection import project
from trizone.dynamo.expressions.tree import Action, Add, Path, Remove, Set, Update
from trizone.dynamo.item import ITEM_SIZE_MAX, is_too_deep, update_too_large, value_size
from trizone.dynamo.values import AttributeValue, Item, too_deep

# Up to this many actions cannot build a huge result, so their sizes are not tracked.
_FEW_ACTIONS = 3


class UpdateResult(msgspec.Struct, frozen=True):
    """The item after an update, the paths that it named, and the value that each was given, or None if it has none."""

    item: Item
    touched: tuple[Path, ...]
    values: Sequence[AttributeValue | None]


def apply_update(tree: Update, item: Item, values: Sequence[AttributeValue]) -> UpdateResult:
    """The item after the update. For a missing item, pass only its key attributes.

    Raises a ValidationException with DynamoDB's text if the update cannot be applied to the item.
    """
    # Errors are reported in this order: wrong types, invalid paths, missing attributes.
    few = len(tree) <= _FEW_ACTIONS
    # One new value for each action. None removes the path, except for SET, where it means a missing operand.
    results = [_result(action, item, values) for action in tree] if few else _bounded_results(tree, item, values)
    paths = tuple([action.path for action in tree])
    if (changed := _with_top_level_values(item, paths, results)) is not None:
        return UpdateResult(changed, paths, results)
    for action in tree:
        _check_place(action.path, item)
    for action, result in zip(tree, results, strict=True):
        if result is None and isinstance(action, Set):
            raise validation("The provided expression refers to an attribute that does not exist in the item")
    draft = _Draft(item)
    for action, result in zip(tree, results, strict=True):
        if result is not None:
            _check_depth(action.path, result)
            draft.put(action.path.steps, result)
        elif isinstance(action, Remove) or value_at(item, action.path.steps) is not None:
            draft.remove(action.path.steps)
    return UpdateResult(draft.finish(), paths, results)


def _with_top_level_values(item: Item, paths: Sequence[Path], results: Sequence[AttributeValue | None]) -> Item | None:
    """Return the new item if no path is nested and nothing is removed, which needs no further checks; else None."""
    changed = item.copy()
    for index, result in enumerate(results):
        steps = paths[index].steps
        if result is None or len(steps) > 1:
            return None
        changed[str(steps[0])] = result
    return changed


def updated_old(before: Item, result: UpdateResult) -> Item:
    """ReturnValues UPDATED_OLD: the old values at the updated paths."""
    return project(result.touched, before)


def updated_new(result: UpdateResult) -> Item:
    """ReturnValues UPDATED_NEW: the new values at the updated paths, changed or not."""
    return project(result.touched, result.item)


def creates_item(tree: Update) -> bool:
    """Whether the update creates a missing item. An update that only removes does not."""
    return not tree or any(isinstance(action, (Set, Add)) for action in tree)


# --- the new value at each path, computed from the old item; None removes it ---


def _bounded_results(tree: Update, item: Item, values: Sequence[AttributeValue]) -> list[AttributeValue | None]:
    """Return each action's result, but raise as soon as those other than strings and numbers exceed an item's size.

    Hundreds of actions could otherwise each copy one large attribute.
    """
    results, size = [], 0
    for action in tree:
        results.append(result := _result(action, item, values))
        if result is not None and "S" not in result and "N" not in result:
            size += value_size(result)
            if size > ITEM_SIZE_MAX:
                raise update_too_large()
    return results


def _result(action: Action, item: Item, values: Sequence[AttributeValue]) -> AttributeValue | None:
    if isinstance(action, Set):
        return value_of(action.operand, item, values)
    if isinstance(action, Remove):
        return None
    current, value = value_at(item, action.path.steps), values[action.value.slot]
    if isinstance(action, Add):
        return _added(current, value, action.legacy)
    return None if current is None else _without(current, value, action.legacy)


def _added(current: AttributeValue | None, addend: AttributeValue, legacy: bool) -> AttributeValue:
    if current is None:
        return addend
    ((kind, content),) = addend.items()
    if kind not in current:
        raise _mismatch(legacy)
    if kind == "N":
        return {"N": number.add(current["N"], content)}
    if kind == "L":
        return {"L": current["L"] + content}
    return {kind: sets.union(kind, current[kind], content)}


def _without(current: AttributeValue, members: AttributeValue, legacy: bool) -> AttributeValue | None:
    ((kind, content),) = members.items()
    if kind not in current:
        raise _mismatch(legacy)
    left = sets.difference(kind, current[kind], content)
    return {kind: left} if left else None


def _mismatch(legacy: bool) -> ApiError:
    return validation("Type mismatch for attribute to update") if legacy else incorrect_type()


def _check_place(path: Path, item: Item) -> None:
    """A nested path must lead into a map or list that is there."""
    if len(path.steps) == 1:
        return
    parent = value_at(item, path.steps[:-1])
    kind = "M" if isinstance(path.steps[-1], str) else "L"
    if parent is None or kind not in parent:
        raise validation("The document path provided in the update expression is invalid for update")


def _check_depth(path: Path, value: AttributeValue) -> None:
    """A nested value must not make the document exceed the depth limit."""
    above = len(path.steps) - 1
    if above and is_too_deep(value, above):
        raise too_deep()


class _Draft:
    """A copy-on-write item.

    List removals and appends are deferred to the end, so list indexes always refer to the old item.
    """

    def __init__(self, item: Item) -> None:
        self._item = dict(item)
        # All three are keyed by the path of a map or list. The empty path is the item.
        self._copies: dict[tuple[str | int, ...], Any] = {(): self._item}
        self._removed: dict[tuple[str | int, ...], list[int]] = {}
        self._appended: dict[tuple[str | int, ...], list[tuple[int, AttributeValue]]] = {}

    def put(self, steps: tuple[str | int, ...], value: AttributeValue) -> None:
        container, last = self._container(steps[:-1]), steps[-1]
        if isinstance(last, int) and last >= len(container):
            self._appended.setdefault(steps[:-1], []).append((last, value))
        else:
            container[last] = value

    def remove(self, steps: tuple[str | int, ...]) -> None:
        container, last = self._container(steps[:-1]), steps[-1]
        if isinstance(last, str):
            container.pop(last, None)
        elif last < len(container):
            self._removed.setdefault(steps[:-1], []).append(last)

    def finish(self) -> Item:
        """The new item. Lists are compacted, and elements set beyond their end are then appended in index order."""
        for steps, indexes in self._removed.items():
            for index in sorted(indexes, reverse=True):
                del self._copies[steps][index]
        for steps, elements in self._appended.items():
            self._copies[steps] += [value for _, value in sorted(elements, key=lambda element: element[0])]
        return self._item

    def _container(self, steps: tuple[str | int, ...]) -> Any:
        """The copied map or list at a path, copying on the way down what is not copied yet."""
        if not steps:
            return self._item
        copied = len(steps)
        while steps[:copied] not in self._copies:
            copied -= 1
        container = self._copies[steps[:copied]]
        for depth in range(copied, len(steps)):
            ((kind, content),) = container[steps[depth]].items()
            content = content.copy()
            container[steps[depth]] = {kind: content}
            container = self._copies[steps[: depth + 1]] = content
        return container
