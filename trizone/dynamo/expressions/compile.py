"""Validates and compiles the expressions of a request.

`compile_expressions` runs the checks that DynamoDB runs before it looks up the table. Everything but the values is
cached: the trees, their encoded bytes, and the checks for each request's values. A cached entry has passed all other
checks.

An expression is parsed, checked, and *resolved*: its #names are substituted, and each :value becomes a *slot*, an index
into the request's list of values. The cached result is called a *template*.
"""

import re
from collections.abc import Mapping
from typing import Any

import msgspec

from trizone.dynamo.errors import ApiError, request_validation
from trizone.dynamo.expressions import types
from trizone.dynamo.expressions.key_condition import check_key_condition
from trizone.dynamo.expressions.parser import MalformedError, parse_condition, parse_projection, parse_update
from trizone.dynamo.expressions.resolve import Resolver
from trizone.dynamo.expressions.search_condition import search_slots
from trizone.dynamo.expressions.shape import check_condition, check_projection, check_update
from trizone.dynamo.expressions.tree import Condition, Projection, Update, encode
from trizone.dynamo.expressions.update_size import UpdateSize
from trizone.dynamo.item import sized_item
from trizone.dynamo.reasons import Reason
from trizone.dynamo.sized_cache import SizedCache
from trizone.dynamo.values import AttributeValue, canonical_value

EXPRESSION_SIZE_MAX = 4096
"""UTF-8 bytes of one expression."""

VALUES_SIZE_MAX = 2 << 20
"""Bytes of all ExpressionAttributeValues of a request."""

PLACEHOLDER_SIZE_MAX = 255
"""UTF-8 bytes of a placeholder, with its # or colon."""

CACHE_BYTES_MAX = 32 << 20
"""The memory for templates. It holds about 10,000 short ones, or 200 updates of 100 attributes."""

# Upper estimates of a template's memory, which the tests compare with tracemalloc's figures.
_TEMPLATE_BYTES = 1536
_BYTES_PER_CHARACTER = 96  # of an expression: two characters can make a path, with its tuple and its name
_BYTES_PER_PLACEHOLDER = 192
_BYTES_PER_NAME_CHARACTER = 12  # up to four in the string, four in its cached UTF-8, and a margin

_NAME_KEY = re.compile(r"#[A-Za-z0-9_]+")
_VALUE_KEY = re.compile(r":[A-Za-z0-9_]+")

# In the order in which DynamoDB reads the expressions of a request.
_KINDS = (
    ("UpdateExpression", parse_update, check_update, Resolver.update),
    ("ConditionExpression", parse_condition, check_condition, Resolver.condition),
    ("FilterExpression", parse_condition, check_condition, Resolver.condition),
    ("KeyConditionExpression", parse_condition, check_condition, Resolver.condition),
    ("SearchConditionExpression", parse_condition, check_condition, Resolver.condition),
    ("ProjectionExpression", parse_projection, check_projection, Resolver.projection),
)

type _Texts = tuple[str | None, ...]
type _Key = tuple[_Texts, tuple[tuple[str, str], ...] | None, tuple[str, ...] | None]
"""A template's cache key: the expressions in the order of `_KINDS`, the names with their placeholders, and the value
placeholders.
"""

type _Checks = tuple[tuple[str, types.Check], ...]


class Compiled(msgspec.Struct, kw_only=True, eq=False):
    """The compiled expressions of one request: resolved trees, and the canonical attribute values in slot order.

    A template is a cached one without values. Each request gets a copy of it, which shares the trees. Callers must
    not change one.
    """

    values: list[AttributeValue] = []
    update: Update | None = None
    condition: Condition | None = None
    key_condition: Condition | None = None
    """This may also be a SearchConditionExpression."""
    filter: Condition | None = None
    projection: Projection | None = None
    checks: _Checks = ()
    """What each request's values must pass."""
    filter_attributes: frozenset[str] = frozenset()
    """The attributes that the filter's paths begin with."""
    nested_attributes: frozenset[str] = frozenset()
    """The top-level attributes of all nested paths in the expressions."""
    legacy_filter: bool = False
    """Whether the filter is a QueryFilter or ScanFilter."""
    size_of_update: UpdateSize | None = None
    # The trees as bytes for the storage node, empty for None. The constructor sets them.
    encoded_update: bytes = b""
    encoded_condition: bytes = b""
    encoded_filter: bytes = b""
    encoded_projection: bytes = b""

    def __post_init__(self) -> None:
        self.encoded_update = b"" if self.update is None else encode(self.update)
        self.encoded_condition = b"" if self.condition is None else encode(self.condition)
        self.encoded_filter = b"" if self.filter is None else encode(self.filter)
        self.encoded_projection = b"" if self.projection is None else encode(self.projection)

    @property
    def update_size(self) -> int:
        """Bytes of the UpdateExpression with its values; 0 if there is none."""
        return 0 if self.size_of_update is None else self.size_of_update.with_values(self.values)


def compile_expressions(
    *,
    condition: str | None = None,
    filter: str | None = None,  # noqa: A002
    update: str | None = None,
    projection: str | None = None,
    key_condition: str | None = None,
    search_condition: str | None = None,
    names: Mapping[str, str] | None = None,
    values: Mapping[str, Any] | None = None,
) -> Compiled:
    """Checks and compiles the expressions of a request.

    `names` is its ExpressionAttributeNames, `values` its ExpressionAttributeValues as decoded from JSON. Raises a
    ValidationException (for values of the wrong JSON type, a SerializationException) with DynamoDB's text.
    """
    key = (
        (update, condition, filter, key_condition, search_condition, projection),
        None if names is None else tuple(names.items()),
        None if values is None else tuple(values),
    )
    template = _templates.get(key)
    # A miss is handled in two steps to keep the order of errors: placeholders, then values, then expressions.
    if template is None:
        if names is not None:
            _check_names(names)
        if values is not None:
            _check_value_names(values)
    slots = [] if values is None else _canonical_values(values)
    if template is None:
        template = _new_template(key, slots)
    if template.checks:
        _check_values(template.checks, slots)
    # This does not encode the trees again, as `structs.replace` would, and takes half the time of `copy.copy`.
    compiled: Compiled = template.__copy__()  # type: ignore[attr-defined]
    compiled.values = slots
    return compiled


_templates: SizedCache[_Key, Compiled] = SizedCache(CACHE_BYTES_MAX)


def _new_template(key: _Key, slots: list[AttributeValue]) -> Compiled:
    """Compile a template, and cache it."""
    texts, names, value_names = key[0], key[1] or (), key[2] or ()
    checks: list[tuple[str, types.Check]] = []
    try:
        template = _template(texts, names, value_names, checks)
    except ApiError:
        _check_values(tuple(checks), slots)  # a fault in a value that comes earlier in the text takes precedence
        raise
    _templates.put(key, template, _memory_of(key, template))
    return template


def _memory_of(key: _Key, template: Compiled) -> int:
    """Estimate the bytes that a template and its key take. An encoded tree repeats a name for each of its uses."""
    texts, names, value_names = key[0], key[1] or (), key[2] or ()
    trees = (template.encoded_update, template.encoded_condition, template.encoded_filter, template.encoded_projection)
    return (
        _TEMPLATE_BYTES
        + _BYTES_PER_CHARACTER * sum(map(len, filter(None, texts)))
        + _BYTES_PER_PLACEHOLDER * (len(names) + len(value_names))
        + _BYTES_PER_NAME_CHARACTER * sum([len(name) for _, name in names])
        + sum(map(len, trees))
    )


def _template(
    texts: _Texts,
    names: tuple[tuple[str, str], ...],
    value_names: tuple[str, ...],
    checks: list[tuple[str, types.Check]],
) -> Compiled:
    """Compile the expressions. The checks for their values are added to `checks`, even if this raises."""
    resolver = Resolver(dict(names), {name: slot for slot, name in enumerate(value_names)})
    trees: list[Any] = []
    attributes: dict[str, frozenset[str]] = {}
    for (label, parse, check, resolve), text in zip(_KINDS, texts, strict=True):
        try:
            trees.append(None if text is None else _resolved(label, text, parse, check, resolve, resolver))
        except MalformedError as error:
            raise request_validation(f"Invalid {label}: {error}") from None
        finally:
            checks += [(label, each) for each in resolver.checks]
        attributes[label] = frozenset(resolver.attributes)
        resolver.checks.clear()
        resolver.attributes.clear()
    _check_used("ExpressionAttributeNames", [name for name, _ in names], resolver.used_names)
    _check_used("ExpressionAttributeValues", value_names, resolver.used_values)
    update, condition, filter_, key_condition, search_condition, projection = trees
    return Compiled(
        update=update,
        size_of_update=None if update is None else UpdateSize(update),
        condition=condition,
        key_condition=key_condition or search_condition,
        filter=filter_,
        projection=projection,
        checks=tuple(checks),
        filter_attributes=attributes["FilterExpression"],
        nested_attributes=frozenset(resolver.nested_attributes),
    )


def _resolved(label: str, text: str, parse: Any, check: Any, resolve: Any, resolver: Resolver) -> Any:
    """Turn one expression into its resolved tree, with the three functions of its row in `_KINDS`."""
    if not text:
        raise MalformedError("The expression can not be empty;")
    size = len(text.encode("utf-8", "surrogatepass"))
    if size > EXPRESSION_SIZE_MAX:
        message = f"Invalid {label}: Expression size has exceeded the maximum allowed size;"
        # DynamoDB's two validation layers word this differently; the error carries both texts.
        older = f"{message} expression size: {size}" if label == "ConditionExpression" else message
        raise request_validation(older, message)
    raw = parse(text)
    check(raw)
    tree = resolve(resolver, raw)
    if label == "KeyConditionExpression":
        check_key_condition(tree)
    elif label == "SearchConditionExpression":
        search_slots(tree)
    return tree


def _check_used(parameter: str, defined: Any, used: set[str]) -> None:
    if unused := [name for name in defined if name not in used]:
        raise request_validation(f"Value provided in {parameter} unused in expressions: keys: {{{', '.join(unused)}}}")


def _check_values(checks: _Checks, values: list[AttributeValue]) -> None:
    for label, check in checks:
        fault = check(values)
        if fault is not None:
            raise request_validation(f"Invalid {label}: {fault}")


# --- placeholders ---


def check_placeholders(names: Mapping[str, str] | None, values: Mapping[str, Any] | None) -> None:
    """Validates placeholders that no expression has to use. Raises as `compile_expressions`."""
    if names is not None:
        _check_names(names)
    if values is not None:
        _check_value_names(values)
        _canonical_values(values)


def _check_names(names: Mapping[str, str]) -> None:
    if not names:
        raise request_validation("ExpressionAttributeNames must not be empty")
    for key, name in names.items():
        _check_key("ExpressionAttributeNames", _NAME_KEY, key)
        if not name or len(name) > 16_383:  # no character takes more than four bytes
            _check_name(key, name)


def _check_name(key: str, name: str) -> None:
    if not name:
        raise request_validation(f"ExpressionAttributeNames contains invalid value: Empty attribute name for key {key}")
    if len(name.encode("utf-8", "surrogatepass")) > 65_535:
        raise request_validation("Attribute name is too large, must be less than 65536 bytes")


def _check_key(parameter: str, pattern: re.Pattern[str], key: str) -> None:
    if len(key) > PLACEHOLDER_SIZE_MAX:
        raise request_validation(
            f"{parameter} contains invalid key: "
            f"The expression attribute map contains a key that is too long; size of key: {len(key)}"
        )
    if pattern.fullmatch(key) is None:
        raise request_validation(f'{parameter} contains invalid key: Syntax error; key: "{key}"')


def _check_value_names(values: Mapping[str, Any]) -> None:
    if not values:
        raise request_validation("ExpressionAttributeValues must not be empty")
    for key in values:
        _check_key("ExpressionAttributeValues", _VALUE_KEY, key)


def _canonical_values(values: Mapping[str, Any]) -> list[AttributeValue]:
    try:
        canonical, size = sized_item(dict(values))
    except ApiError:
        # Repeat the work value by value, to name the faulty placeholder in the error.
        for key, value in values.items():
            _check_value(key, value)
        raise
    if size - sum(map(len, values)) > VALUES_SIZE_MAX:
        raise request_validation("ExpressionAttributeValues exceeds max size")
    return list(canonical.values())


def _check_value(key: str, value: Any) -> None:
    """Raises for an invalid value, naming its placeholder in the older wording."""
    try:
        canonical_value(value)
    except ApiError as error:
        if error.type != "ValidationException" or error.reason is Reason.TOO_DEEP:
            raise
        raise ApiError(
            error.type,
            f"ExpressionAttributeValues contains invalid value: {error.message} for key {key}",
            current_message=error.current_message,
        ) from None
