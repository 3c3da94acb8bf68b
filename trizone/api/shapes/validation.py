"""Compiles the shapes of AWS's service model into closures that check one request in a few microseconds.

A *shape* is the model's description of a JSON value: its type, members and constraints. An `entry` is its raw form in
`model.json`.

A request is checked in two passes, as DynamoDB does it. The first looks at types: the first wrong one ends the request
with `SerializationException`. The second looks at constraints and gathers up to ten of them into one
`ValidationException`. Both run as one walk here: `check` raises for a wrong type and returns whether all constraints
hold; only if not, `gather` walks again for the texts.

Attribute values are not entered: `dynamo.values` checks them while it makes them canonical. Here they are only objects.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from trizone.api.shapes import rules
from trizone.api.shapes.batch_errors import BATCH_OPERATIONS, check_batch
from trizone.api.shapes.errors import (
    ERRORS_MAX,
    check_table_name,
    constraint_message,
    constraints_failed,
    path_of,
    wrong_collection,
    wrong_member,
    wrong_scalar,
)
from trizone.api.shapes.item_errors import ITEM_OPERATIONS, TABLE_NAME_OR_ARN, item_request_error
from trizone.api.shapes.transaction_errors import ACTION_KINDS, check_transaction
from trizone.cluster.runtime.imports import LazyMapping

MODEL_PACKAGE = "com.amazonaws.dynamodb.v20120810"
INTEGER_BITS = {"integer": 31, "long": 63}
"""The bits of each integer type, without the sign."""

type Check = Callable[[Any], bool]
"""Raises SerializationException for a wrong type; says whether the constraints hold."""

type Gather = Callable[[Any, str, list[str]], None]
"""Appends the texts of failed constraints of a value at a path."""


@dataclass(frozen=True, slots=True)
class Shape:
    """A compiled shape: `type` is the model's, `java` the class that DynamoDB's texts name."""

    name: str
    type: str
    java: str
    check: Check
    gather: Gather
    render: Callable[[Any], str]


class OperationShape:
    """The validator of one operation's requests."""

    def __init__(self, operation: str, shape: Shape | None, names_table: bool, model: dict[str, Any]) -> None:
        self._model = model
        self.operation = operation
        self._shape = shape
        self._names_table = names_table  # whether the request has a TableName, whose errors have their own wording

    @property
    def model(self) -> Mapping[str, Any]:
        """The service's shapes by name, as its model.json has them."""
        return self._model

    @property
    def members(self) -> Mapping[str, str]:
        """The names of a request's members, and of their shapes."""
        return self._model[self._shape.name]["members"] if self._shape else {}

    def has_more_members(self, body: dict[str, Any], limit: int) -> bool:
        """Return whether the lists and maps of an unchecked request together have more than `limit` elements.

        The contents of items and attribute values do not count.
        """
        waiting: list[tuple[str, Any]] = [(self._shape.name, body)] if self._shape else []
        while waiting:
            name, value = waiting.pop()
            entry = self._model[name]
            if name in ("AttributeValue", "PutItemInputAttributeMap") or not isinstance(value, dict | list):
                continue
            if entry["type"] == "structure" and isinstance(value, dict):
                waiting += [(entry["members"][each], value[each]) for each in entry["members"] if each in value]
            elif inner := entry.get("member", entry.get("value")):  # the shape of a list's or a map's elements
                limit -= len(value)
                if limit < 0:
                    return True
                elements = value.values() if isinstance(value, dict) else value
                waiting += [(inner, each) for each in elements]
        return False

    def validate(self, body: dict[str, Any]) -> None:
        """Check a request and drop null and unknown members, which DynamoDB ignores. Raises ApiError."""
        if self._shape is None:  # the operation takes no input
            return
        holds = self._shape.check(body)
        if self.operation in ITEM_OPERATIONS:
            if not holds or not TABLE_NAME_OR_ARN.fullmatch(body.get("TableName", "")):
                raise item_request_error(self.operation, body, _gathered(self._shape, body))
            return
        if self._names_table and ("TableName" in body or self.operation not in rules.OPTIONAL_TABLE):
            check_table_name(self.operation, body.get("TableName"))
        elif self.operation in BATCH_OPERATIONS:
            check_batch(self.operation, body.get("RequestItems"))
        elif self.operation in ACTION_KINDS:  # a transaction
            check_transaction(self.operation, body, [] if holds else _gathered(self._shape, body))
        if not holds:
            raise constraints_failed(_gathered(self._shape, body))


def _gathered(shape: Shape, body: dict[str, Any]) -> list[str]:
    """Return the messages of the constraints that the request fails."""
    errors: list[str] = []
    shape.gather(body, "", errors)
    return errors


def compile_service(service: dict[str, Any], prefix: str = "") -> Mapping[str, OperationShape]:
    """Return the validators of one service of `model.json`, by operation name. Each is compiled on first use.

    `prefix` starts the operations' names inside the router.
    """
    compiler = _Compiler(service["shapes"], frozenset(service["operations"].values()))

    def compile_operation(operation: str) -> OperationShape:
        name = service["operations"][operation]
        members = service["shapes"][name]["members"] if name else {}
        # In the model, "TableArn" is the shape of a member that takes either a table's name or its ARN.
        names_table = members.get("TableName") == "TableArn"
        shape = compiler.shape(name) if name else None
        return OperationShape(prefix + operation, shape, names_table, service["shapes"])

    return LazyMapping(service["operations"], compile_operation)


# --- compilation ---


class _Compiler:
    """A caching compiler from the model's entries to `Shape`s. `inputs` names the shapes of whole requests.

    It does not descend into `AttributeValue`, the only recursive shape.
    """

    def __init__(self, model: dict[str, Any], inputs: frozenset[str]) -> None:
        self._model = model
        self.inputs = inputs
        self._shapes: dict[str, Shape] = {}

    def shape(self, name: str) -> Shape:
        if name not in self._shapes:
            entry = self._model[name]
            self._shapes[name] = _COMPILE[entry["type"]](self, name, entry)
        return self._shapes[name]

    def member(self, structure: str, member: str, name: str) -> Shape:
        """Return the shape of a structure's member, with the bounds that only hold there."""
        bounds = rules.MEMBER_BOUNDS.get((structure, member))
        if bounds is None:
            return self.shape(name)
        entry = {**self._model[name], **bounds, "hides_value": (structure, member) in rules.VALUE_NOT_SHOWN}
        return _COMPILE[entry["type"]](self, name, entry)


def _compile_string(_compiler: _Compiler, name: str, entry: dict[str, Any]) -> Shape:
    pattern_tests = _pattern_tests(entry)
    length_tests = _length_tests(entry)
    text_tests = length_tests + pattern_tests if name in rules.LENGTH_FIRST else pattern_tests + length_tests
    tests = [] if name in rules.UNCHECKED else _enum_tests(name, entry) + text_tests

    def check(value: Any) -> bool:
        if type(value) is not str:
            raise wrong_scalar(value, "String")
        return not tests or _passes(tests, value)

    return Shape(name, "string", "class java.lang.String", check, _gatherer(tests, str), str)


def _compile_number(_compiler: _Compiler, name: str, entry: dict[str, Any]) -> Shape:
    java = entry["type"].capitalize()
    tests = _value_tests(entry)
    bits = INTEGER_BITS[entry["type"]]

    def check(value: Any) -> bool:
        if type(value) is not int or not -(1 << bits) <= value < 1 << bits:
            raise wrong_scalar(value, java)
        return _passes(tests, value)

    def gather_without_value(value: Any, path: str, errors: list[str]) -> None:
        failing = (constraint for test, constraint in tests if not test(value))
        errors.extend(f"Value at '{path}' failed to satisfy constraint: {each}" for each in failing)

    gather = gather_without_value if entry.get("hides_value") else _gatherer(tests, str)
    return Shape(name, entry["type"], f"class java.lang.{java}", check, gather, str)


def _compile_double(_compiler: _Compiler, name: str, entry: dict[str, Any]) -> Shape:
    tests = _value_tests(entry)

    def check(value: Any) -> bool:
        if type(value) is not float and type(value) is not int:
            raise wrong_scalar(value, "Double")
        return _passes(tests, value)

    return Shape(name, entry["type"], "class java.lang.Double", check, _gatherer(tests, str), str)


def _compile_boolean(_compiler: _Compiler, name: str, _entry: dict[str, Any]) -> Shape:
    def check(value: Any) -> bool:
        if type(value) is not bool:
            raise wrong_scalar(value, "Boolean")
        return True

    return Shape(name, "boolean", "class java.lang.Boolean", check, _nothing, lambda value: str(value).lower())


def _compile_blob(_compiler: _Compiler, name: str, _entry: dict[str, Any]) -> Shape:
    def check(value: Any) -> bool:
        if type(value) is not str:
            raise wrong_scalar(value, "String")
        return True

    return Shape(name, "blob", "class java.nio.ByteBuffer", check, _nothing, str)


def _compile_list(compiler: _Compiler, name: str, entry: dict[str, Any]) -> Shape:
    member = compiler.shape(entry["member"])

    def render(value: Any) -> str:
        return "[" + ", ".join(_render(member, element) for element in value) + "]"

    return _collection(name, entry, member, f"java.util.List<{member.java.removeprefix('class ')}>", render)


def _compile_map(compiler: _Compiler, name: str, entry: dict[str, Any]) -> Shape:
    member = compiler.shape(entry["value"])
    java = f"java.util.Map<java.lang.String, {member.java.removeprefix('class ')}>"

    def render(value: Any) -> str:
        return "{" + ", ".join(f"{key}={_render(member, element)}" for key, element in value.items()) + "}"

    if entry["value"] == "AttributeValue":
        return Shape(name, "map", java, _attribute_map_check(member, java), _nothing, render)
    return _collection(name, entry, member, java, render)


def _collection(name: str, entry: dict[str, Any], member: Shape, java: str, render: Callable[[Any], str]) -> Shape:
    """Return the shape of a list or map whose elements have the shape `member`."""
    is_list = entry["type"] == "list"
    own_type: type[Any] = list if is_list else dict
    member_check = member.check
    is_nested = member.type in ("structure", "list", "map")
    element_type = list if member.type == "list" else dict
    tests = _length_tests(entry)
    gather_length = _gatherer(tests, render)

    def check(value: Any) -> bool:
        if type(value) is not own_type:
            raise wrong_collection(value, java)
        holds = _passes(tests, value)
        for element in value if is_list else value.values():
            if element is None:
                holds = False
            elif is_nested and type(element) is not element_type:
                raise wrong_member(element, member.type, member.java)
            elif not member_check(element):
                holds = False
        return holds

    def gather(value: Any, path: str, errors: list[str]) -> None:
        gather_length(value, path, errors)
        elements = enumerate(value, 1) if is_list else value.items()
        for key, element in elements:
            if len(errors) >= ERRORS_MAX:
                return
            if element is None:
                errors.append(constraint_message(None, f"{path}.{key}.member", "Member must not be null"))
            else:
                member.gather(element, f"{path}.{key}.member", errors)

    return Shape(name, entry["type"], java, check, gather, render)


def _attribute_map_check(member: Shape, java: str) -> Check:
    """Return the check of a map of attribute values. It is a hot path, so it only checks that they are objects."""

    def check(value: Any) -> bool:
        if type(value) is not dict:
            raise wrong_collection(value, java)
        for attribute, element in value.items():
            if type(element) is not dict:
                if element is not None:
                    raise wrong_member(element, member.type, member.java)
                value[attribute] = {}  # value validation then reports DynamoDB's error for an empty value
        return True

    return check


def _compile_structure(compiler: _Compiler, name: str, entry: dict[str, Any]) -> Shape:
    java = f"class {MODEL_PACKAGE}.{name}"
    if name == "AttributeValue":
        return Shape(name, "structure", java, _check_attribute_value, _nothing, _render_attribute_value)
    shapes = {member: compiler.member(name, member, shape) for member, shape in entry["members"].items()}
    # A request's missing TableName has texts of its own, see check_table_name.
    names_table = name in compiler.inputs and entry["members"].get("TableName") == "TableArn"
    own_text = {"TableName"} if names_table else rules.OWN_TEXT.get(name, frozenset())
    required = [*entry.get("required", ()), *rules.REQUIRED.get(name, ())]
    required = [member for member in required if member not in own_text]
    waiver = rules.REQUIRED_UNLESS.get(name)
    first = rules.MEMBER_ORDER.get(name, ())
    rest = [member for member in shapes if member not in first]
    order = [(member, shapes[member]) for member in (*first, *rest)]

    def gather(value: Any, path: str, errors: list[str]) -> None:
        for member, shape in order:
            if len(errors) >= ERRORS_MAX:
                return
            content = value.get(member)
            if content is not None:
                shape.gather(content, path_of(path, member), errors)
            elif member in required and waiver not in value:
                errors.append(constraint_message(None, path_of(path, member), "Member must not be null"))

    def render(value: Any) -> str:
        present = ((member, shape) for member, shape in shapes.items() if value.get(member) is not None)
        fields = ", ".join(f"{path_of('', member)}={shape.render(value[member])}" for member, shape in present)
        return f"{name}({fields})"

    return Shape(name, "structure", java, _structure_check(java, shapes, required, waiver), gather, render)


def _structure_check(
    java: str, shapes: dict[str, Shape], required: list[str], waiver: str | None
) -> Callable[[Any], bool]:
    """Return a structure's `check`. It also drops null and unknown members, and converts numbers to integers."""
    checks = {member: shape.check for member, shape in shapes.items()}
    integers = {member: shape.type for member, shape in shapes.items() if shape.type in INTEGER_BITS}

    def check(value: Any) -> bool:
        if type(value) is not dict:
            raise wrong_collection(value, java)
        holds = True
        ignored: list[str] | None = None
        for member, content in value.items():
            if content is None or (member_check := checks.get(member)) is None:
                ignored = ignored or []
                ignored.append(member)
                continue
            if member in integers and type(content) in (int, float):
                value[member] = content = _narrowed(content, integers[member])
            if not member_check(content):
                holds = False
        if ignored is not None:
            for member in ignored:
                del value[member]
        for member in required:
            if member not in value and waiver not in value:
                return False
        return holds

    return check


_COMPILE: dict[str, Callable[[_Compiler, str, dict[str, Any]], Shape]] = {
    "string": _compile_string,
    "integer": _compile_number,
    "long": _compile_number,
    "double": _compile_double,
    "timestamp": _compile_double,
    "boolean": _compile_boolean,
    "blob": _compile_blob,
    "list": _compile_list,
    "map": _compile_map,
    "structure": _compile_structure,
}


def _check_attribute_value(value: Any) -> bool:
    if type(value) is not dict:
        raise wrong_collection(value, f"class {MODEL_PACKAGE}.AttributeValue")
    return True


def _render_attribute_value(value: Any) -> str:
    """Render the value for an error message, without the contents of lists and maps."""
    shown = (
        (type_.lower(), "..." if isinstance(content, dict | list) else content) for type_, content in value.items()
    )
    return "AttributeValue(" + ", ".join(f"{type_}={content}" for type_, content in shown) + ")"


def _render(shape: Shape, value: Any) -> str:
    return "null" if value is None else shape.render(value)


def _narrowed(value: float, type_: str) -> int | float:
    """Convert a number for a member of type "integer" or "long", as DynamoDB does.

    It drops the fraction, and cuts an integer to the nearest one of 32 bits (recorded for Scan's Limit, October 2026).
    """
    if type_ == "integer":
        return max(-(1 << 31), min(int(value), (1 << 31) - 1))
    return int(value) if abs(value) < 2.0**63 else value


# --- constraints ---

type Test = tuple[Callable[[Any], bool], str]
"""A constraint: its predicate, and the message for a value that fails it."""


def _passes(tests: list[Test], value: Any) -> bool:
    for test, _ in tests:  # noqa: SIM110  a generator would take twice the time
        if not test(value):
            return False
    return True


def _nothing(_value: Any, _path: str, _errors: list[str]) -> None:
    """Gather nothing: the shape has no constraints."""


def _gatherer(tests: list[Test], render: Callable[[Any], str]) -> Gather:
    """Return a function that gathers the messages of the failing tests."""
    if not tests:
        return _nothing

    def gather(value: Any, path: str, errors: list[str]) -> None:
        errors.extend(
            constraint_message(render(value), path, constraint) for test, constraint in tests if not test(value)
        )

    return gather


def _enum_tests(name: str, entry: dict[str, Any]) -> list[Test]:
    if "enum" not in entry:
        return []
    listed = rules.ENUM_ORDER.get(name, tuple(entry["enum"]))
    return [(frozenset(entry["enum"]).__contains__, f"{rules.ENUM_CONSTRAINT}: [{', '.join(listed)}]")]


def _pattern_tests(entry: dict[str, Any]) -> list[Test]:
    if "pattern" not in entry:
        return []
    java = entry["pattern"]
    pattern = re.compile(rules.PATTERNS.get(java, java))
    return [
        (lambda value: pattern.fullmatch(value) is not None, f"Member must satisfy regular expression pattern: {java}")
    ]


def _length_tests(entry: dict[str, Any]) -> list[Test]:
    tests: list[Test] = []
    if low := entry.get("min"):
        tests.append((lambda value: len(value) >= low, f"Member must have length greater than or equal to {low}"))
    if "max" in entry:
        high = entry["max"]
        tests.append((lambda value: len(value) <= high, f"Member must have length less than or equal to {high}"))
    return tests


def _value_tests(entry: dict[str, Any]) -> list[Test]:
    tests: list[Test] = []
    if "min" in entry:
        low = entry["min"]
        tests.append((lambda value: value >= low, f"Member must have value greater than or equal to {low}"))
    if "max" in entry:
        high = entry["max"]
        tests.append((lambda value: value <= high, f"Member must have value less than or equal to {high}"))
    return tests
