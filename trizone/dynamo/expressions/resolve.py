"""Raw tree to resolved tree: names substituted, values turned into slots, and the checks that need both.

Checks that depend on a request's values are only collected, in `Resolver.checks` and in DynamoDB's order. A resolved
tree can therefore be reused with other values.

The *raw* tree is the parser's output, whose function names and numbers of arguments `shape.py` has checked. A *slot* is
an index into the request's list of values.
"""

from collections.abc import Mapping
from typing import Any, cast

from trizone.dynamo.expressions import raw, tree, types
from trizone.dynamo.expressions.parser import MalformedError
from trizone.dynamo.expressions.paths import check_apart, check_depth, shown

CHOICES_MAX = 100
"""Operands in the brackets of IN."""


class Resolver:
    """Resolves the expressions of one request, which share their placeholders.

    `names` maps placeholders to attribute names, `slots` value placeholders to slots. Methods raise `MalformedError`.
    """

    def __init__(self, names: Mapping[str, str], slots: Mapping[str, int]) -> None:
        self._names = names
        self._slots = slots
        self.checks: list[types.Check] = []
        self.used_names: set[str] = set()
        self.used_values: set[str] = set()
        self.attributes: set[str] = set()  # that paths begin with
        self.nested_attributes: set[str] = set()  # that paths lead into

    # --- conditions ---

    def condition(self, node: raw.Condition) -> tree.Condition:
        """The resolved condition. Recurses once per level; the operator limit bounds the depth."""
        match node:
            case raw.RawLogical(operator, left, right):
                resolved = self.condition(left)
                return (tree.And if operator == "AND" else tree.Or)(resolved, self.condition(right))
            case raw.RawNot(condition):
                return tree.Not(self.condition(condition))
            case raw.RawCompare():
                return self._compare(node)
            case raw.RawBetween():
                return self._between(node)
            case raw.RawIn():
                return self._in(node)
            case raw.RawCall():
                return self._condition_call(node)

    def _compare(self, node: raw.RawCompare) -> tree.Condition:
        left, right = self._operand(node.left), self._operand(node.right)
        _check_distinct(node.operator, left, right)
        if node.operator not in ("=", "<>"):
            self._require(left, types.ORDERED, node.operator)
            self._require(right, types.ORDERED, node.operator)
        return tree.Compare(node.operator, left, right)

    def _between(self, node: raw.RawBetween) -> tree.Condition:
        operand, low, high = self._operand(node.operand), self._operand(node.low), self._operand(node.high)
        _check_distinct("BETWEEN", operand, low, high)
        for each in (operand, low, high):
            self._require(each, types.ORDERED, "BETWEEN")
        if isinstance(low, tree.Value) and isinstance(high, tree.Value):
            self.checks.append(types.bounds(low.slot, high.slot))
        return tree.Between(operand, low, high)

    def _in(self, node: raw.RawIn) -> tree.Condition:
        operand = self._operand(node.operand)
        choices = tuple([self._operand(choice) for choice in node.choices])
        if len(choices) > CHOICES_MAX:
            raise MalformedError(
                f"The IN operator is provided with too many operands; number of operands: {len(choices)}"
            )
        _check_distinct("IN", operand, *choices)
        return tree.In(operand, choices)

    def _condition_call(self, call: raw.RawCall) -> tree.Condition:
        arguments = [self._operand(argument) for argument in call.arguments]
        first = arguments[0]
        if call.name in ("attribute_exists", "attribute_not_exists"):
            path = _document_path(call.name, first)
            return tree.AttributeExists(path) if call.name == "attribute_exists" else tree.AttributeNotExists(path)
        second = arguments[1]
        _check_distinct(call.name, first, second)
        if call.name == "attribute_type":  # takes a value, too (measured, October 2026: ExtendDB, semantics/mod.rs)
            return tree.AttributeType(first, self._type_operand(second))
        if call.name == "contains":
            return tree.Contains(first, second)
        self._require(first, types.PREFIXED, call.name)
        self._require(second, types.PREFIXED, call.name)
        return tree.BeginsWith(first, second)

    def _type_operand(self, operand: tree.Operand) -> tree.Operand:
        if not isinstance(operand, tree.Value):
            kind = "N" if isinstance(operand, tree.Size) else types.ANY_TYPE
            raise MalformedError(types.wrong_operand("attribute_type", kind))
        self.checks.append(types.type_name(operand.slot))
        return operand

    # --- updates ---

    def update(self, update: raw.RawUpdate) -> tree.Update:
        """The resolved update. Its paths are compared last (measured, October 2026: ExtendDB, semantics/mod.rs)."""
        actions = tuple([self._action(action, self._path(action.path)) for action in update.actions])
        check_apart([action.path.steps for action in actions])
        return actions

    def _action(self, action: raw.RawAction, path: tree.Path) -> tree.Action:
        if action.operand is None:
            return tree.Remove(path)
        if action.section == "SET":
            return tree.Set(path, self._update_operand(action.operand))
        value = cast(tree.Value, self._operand(action.operand))
        if action.section == "ADD":
            self.checks.append(types.action_type(value.slot, types.ADDABLE, "ADD"))
            return tree.Add(path, value)
        self.checks.append(types.action_type(value.slot, types.SETS, "DELETE"))
        return tree.DeleteFrom(path, value)

    def _update_operand(self, operand: raw.Operand) -> tree.Operand:
        """Resolve the right side of a SET. It uses one stack frame per level, since calls can nest hundreds deep."""
        if isinstance(operand, raw.RawArithmetic):
            left = self._update_operand(operand.left)
            right = self._update_operand(operand.right)
            self._require(left, types.NUMBER, operand.operator)
            self._require(right, types.NUMBER, operand.operator)
            return tree.Arithmetic(operand.operator, left, right)
        if not isinstance(operand, raw.RawCall):
            return self._operand(operand)
        first = self._update_operand(operand.arguments[0])
        second = self._update_operand(operand.arguments[1])
        if operand.name == "if_not_exists":
            return tree.IfNotExists(_document_path(operand.name, first), second)
        self._require(first, types.LIST, operand.name)
        self._require(second, types.LIST, operand.name)
        return tree.ListAppend(first, second)

    # --- projections ---

    def projection(self, paths: raw.Projection) -> tree.Projection:
        """The resolved paths of a projection."""
        resolved = tuple([self._path(path) for path in paths])
        check_apart([path.steps for path in resolved])
        return resolved

    # --- operands ---

    def _operand(self, operand: raw.Operand) -> tree.Operand:
        match operand:
            case raw.RawPath():
                return self._path(operand)
            case raw.RawValue(name):
                return self._value(name)
            case raw.RawCall(_, (argument,)):  # size: the only function that `shape` lets through
                return self._size(self._operand(argument))
        raise AssertionError(operand)

    def _size(self, argument: tree.Operand) -> tree.Operand:
        self._require(argument, types.SIZED, "size")
        return tree.Size(cast(Any, argument))

    def _value(self, name: str) -> tree.Value:
        slot = self._slots.get(name)
        if slot is None:
            raise MalformedError(
                f"An expression attribute value used in expression is not defined; attribute value: {name}"
            )
        self.used_values.add(name)
        return tree.Value(slot)

    def _path(self, path: raw.RawPath) -> tree.Path:
        steps = tuple([self._step(step) for step in path.steps])
        check_depth(steps)
        attribute = cast(str, steps[0])
        self.attributes.add(attribute)
        if len(steps) > 1:
            self.nested_attributes.add(attribute)
        return tree.Path(steps)

    def _step(self, step: str | int) -> str | int:
        if isinstance(step, int) or step[0] != "#":
            return step
        name = self._names.get(step)
        if name is None:
            raise MalformedError(
                f"An expression attribute name used in the document path is not defined; attribute name: {step}"
            )
        self.used_names.add(step)
        return name

    def _require(self, operand: tree.Operand, allowed: frozenset[str], function: str) -> None:
        """The operand must have one of these types, as far as that can be known without the item."""
        if isinstance(operand, tree.Value):
            self.checks.append(types.operand_type(operand.slot, allowed, function))
        elif isinstance(operand, tree.Size) and "N" not in allowed:
            raise MalformedError(types.wrong_operand(function, "N"))


def _document_path(function: str, operand: tree.Operand) -> tree.Path:
    if not isinstance(operand, tree.Path):
        raise MalformedError(f"Operator or function requires a document path; operator or function: {function}")
    return operand


def _check_distinct(operator: str, first: tree.Operand, *others: tree.Operand) -> None:
    if isinstance(first, tree.Path) and first in others:
        raise MalformedError(
            "The first operand must be distinct from the remaining operands for this operator or function; "
            f"operator: {operator}, first operand: {shown(first.steps)}"
        )
