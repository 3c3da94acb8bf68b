"""Prints the expression trees that clients send. Every name and value becomes a placeholder. Pure.

DAX clients parse expressions themselves, but the router behind the cache needs DynamoDB's text. An expression arrives
as [format, tree, values], and a projection as [format, paths]. A node is [operator number, *operands]. A *variable*
node holds a position in the values.
"""

from collections.abc import Iterator
from typing import Any

from trizone.cache.wire import cbor
from trizone.cache.wire.cbor import Tagged, WireError, expect, sized
from trizone.cache.wire.pace import Pace
from trizone.cache.wire.values import read_members
from trizone.cluster.runtime import steps as stepping
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import parser
from trizone.dynamo.expressions.compile import EXPRESSION_SIZE_MAX
from trizone.dynamo.expressions.paths import Steps, check_apart, check_depth
from trizone.dynamo.values import AttributeValue

type Paths = tuple[Steps, ...]
"""A projection. It is empty for the whole item."""

type PathTree = dict[str | int, Any]
"""For each step the tree below it, or the position of the path that ends there."""

_FORMAT = 1
_AND, _OR, _NOT, _IN, _VARIABLE, _PATH = 6, 7, 8, 10, 17, 18
_FORMS = {
    0: "{}={}", 1: "{}<>{}", 2: "{}<{}", 3: "{}>={}", 4: "{}>{}", 5: "{}<={}",
    _AND: "{} AND {}", _OR: "{} OR {}", _NOT: "NOT {}", 9: "{} BETWEEN {} AND {}",
    11: "attribute_exists({})", 12: "attribute_not_exists({})", 13: "attribute_type({},{})",
    14: "begins_with({},{})", 15: "contains({},{})", 16: "size({})",
    23: "if_not_exists({},{})", 24: "list_append({},{})", 25: "{}+{}", 26: "{}-{}",
}  # fmt: skip
_ACTIONS = {19: ("SET", "{}={}"), 20: ("ADD", "{} {}"), 21: ("DELETE", "{} {}"), 22: ("REMOVE", "{}")}
# Operator precedence: a higher number binds more tightly.
_BINDING = {_OR: 1, _AND: 2, _NOT: 3}
_TIGHTEST = 4


class Printer:
    """Prints the expressions of one request, and collects their placeholders."""

    def __init__(self) -> None:
        self._names: dict[str, str] = {}
        self._values: dict[str, Any] = {}  # as CBOR has them
        # The values of the current expression, and in `_placed` the placeholders of those printed so far.
        self._variables: list[Any] = []
        self._placed: dict[int, str] = {}

    def placeholders(self, pace: Pace) -> stepping.Steps[dict[str, Any]]:
        """The request's members that define the placeholders."""
        names = {placeholder: name for name, placeholder in self._names.items()}
        values = yield from read_members(self._values, pace)
        members = {"ExpressionAttributeNames": names, "ExpressionAttributeValues": values}
        return {member: content for member, content in members.items() if content}

    def condition(self, expression: object) -> str:
        """A condition, a key condition or a filter."""
        return self._node(self._tree(expression))

    def update(self, expression: object) -> str:
        """An update, with its actions grouped into sections."""
        sections: dict[str, list[str]] = {}
        for action in expect(self._tree(expression), list):
            operator, operands = _split(action)
            if operator not in _ACTIONS:
                raise WireError(f"the action {operator} is unknown")
            section, form = _ACTIONS[operator]
            sections.setdefault(section, []).append(_filled(form, [self._node(operand) for operand in operands]))
        return " ".join([f"{section} {','.join(actions)}" for section, actions in sections.items()])

    def attributes(self, paths: Paths) -> str:
        """A projection of the whole attributes that the paths lie in: a narrower one would renumber list elements."""
        return ",".join(dict.fromkeys([self._path(path[:1]) for path in paths]))

    def _tree(self, expression: object) -> object:
        """Begin a new expression: keep its values, and return its tree."""
        tree, variables = _parts(expression, 2)
        self._variables, self._placed = expect(variables, list), {}
        return tree

    def _node(self, node: object, binding_min: int = 0) -> str:
        """Print a node, in parentheses if its precedence is below `binding_min`.

        They appear only where the tree needs them, since DynamoDB refuses redundant ones.
        """
        operator, operands = _split(node)
        if operator == _PATH:
            return self._path(_steps(node))
        if operator == _VARIABLE:
            return self._variable(expect(sized(operands, 1)[0], int))
        if operator == _IN:
            left, choices = sized(operands, 2)
            return _filled("{} IN({})", [self._node(left), ",".join(map(self._node, expect(choices, list)))])
        if operator not in _FORMS:
            raise WireError(f"the operator {operator} is unknown")
        binding = _BINDING.get(operator, _TIGHTEST)
        # The precedence that the first operand needs. AND and OR group to the left, so their second needs one more.
        first = _TIGHTEST if operator == _NOT else binding
        texts: list[str] = []
        for operand in operands:  # no comprehension, which would double the depth of the stack
            texts.append(self._node(operand, binding + 1 if texts and operator in _BINDING else first))
        text = _filled(_FORMS[operator], texts)
        return f"({text})" if binding < binding_min else text

    def _path(self, steps: Steps) -> str:
        names = self._names
        parts = [
            f"[{step}]" if isinstance(step, int) else "." + names.setdefault(step, f"#{len(names):x}") for step in steps
        ]
        return "".join(parts)[1:]

    def _variable(self, number: int) -> str:
        if number not in self._placed:
            if not 0 <= number < len(self._variables):
                raise WireError("an expression lacks a value")
            self._placed[number] = f":{len(self._values):x}"
            self._values[self._placed[number]] = self._variables[number]
        return self._placed[number]


def read_paths(expression: object) -> Paths:
    """Return a projection's paths. They are validated here, since the cache applies them instead of the router."""
    paths = tuple([_steps(node) for node in expect(_parts(expression, 1)[0], list)])
    _check_size(2 * sum(map(len, paths)) - 1)  # of the shortest text with so many steps
    try:
        for path in paths:
            check_depth(path)
        check_apart(paths)
    except parser.MalformedError as error:
        raise validation(f"Invalid ProjectionExpression: {error}") from None
    return paths


def path_tree(paths: Paths) -> PathTree:
    """The paths of a checked projection, joined where they begin alike."""
    tree: PathTree = {}
    for position, path in enumerate(paths):
        below = tree
        for step in path[:-1]:
            below = below.setdefault(step, {})
        below[path[-1]] = position
    return tree


def values_at(value: AttributeValue, tree: PathTree) -> Iterator[tuple[int, AttributeValue]]:
    """The position and value of each path that has one. The work is bounded by the value, whatever the paths."""
    for step, member in value["M"].items() if "M" in value else enumerate(value.get("L", ())):
        if isinstance(below := tree.get(step), int):
            yield below, member
        elif below:
            yield from values_at(member, below)


def _check_size(size: int) -> None:
    if size > EXPRESSION_SIZE_MAX:
        raise validation("Invalid expression: Expression size has exceeded the maximum allowed size")


def _parts(expression: object, count: int) -> list[Any]:
    version, *parts = sized(expression, 1 + count)
    if version != _FORMAT:
        raise WireError("an expression has an unknown format")
    return parts


def _split(node: object) -> tuple[int, list[Any]]:
    operator, *operands = expect(node, list) or [None]
    return expect(operator, int), operands


def _filled(form: str, operands: list[str]) -> str:
    if len(operands) != form.count("{}"):  # clients leave this check to the server
        raise validation(f"Invalid expression: Incorrect number of operands for {form.format(*'___')}")
    _check_size(sum(map(len, operands)))  # or each level of a deep tree would copy a huge text
    return form.format(*operands)


def _steps(node: object) -> Steps:
    operator, operands = _split(node)
    if operator != _PATH or not operands:
        raise WireError("expected a path")
    return (expect(operands[0], str), *[_step(operand) for operand in operands[1:]])


def _step(step: object) -> str | int:
    if type(step) is Tagged and step.tag == cbor.LIST_INDEX and expect(step.value, int) >= 0:
        return int(step.value)
    return expect(step, str)
