"""Parses the sections [entities.NAME] of a design file (docs/using/design-file.md).

An entity is a kind of item, described by example items or by a rule for each attribute. Each `path` is the position in
the file that a DesignError reports.
"""

import re
from decimal import Decimal
from graphlib import CycleError, TopologicalSorter
from itertools import accumulate
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from trizone.data_tools.design import distributions as kinds
from trizone.data_tools.design.distributions import Choices, ComputedShard, Distribution, Field, ValueTemplate
from trizone.data_tools.design.file.sections import check_known, comparisons_of, dotted, section, value_of
from trizone.data_tools.design.key_conditions import SHARDS_MAX
from trizone.data_tools.design.model import AttributeRule, DesignError, Entity, KeyPath
from trizone.dynamo.item import ITEM_SIZE_MAX

ATTRIBUTES_MAX: Final = 200
PARTS_MAX: Final = 100
"""The most parts of a template, including those of the templates that it names."""
_TOKEN: Final = re.compile(r"\{\{|\}\}|\{([^{}]+?)(?::0([0-9]{1,2}))?\}|[{}]|[^{}]+")
"""Matches an escaped brace, a field (its groups are the name and the width), a stray brace, or plain text."""
_OPTIONS: Final = {
    "value": (),
    "unique": (),
    "distinct": ("format", "skew"),
    "choices": ("weights",),
    "time": ("days",),
    "bytes": (),
    "shards": ("of",),
}
"""The key that selects each distribution, and the keys that go with it."""


class _EntitySection(msgspec.Struct):
    table: str = ""
    count: Annotated[int, Meta(ge=1, le=10**15)] | None = None
    attributes: Annotated[dict[str, Any], Meta(max_length=ATTRIBUTES_MAX)] = {}
    items: list[dict[str, Any]] = []
    identity: list[str] = []


class _AttributeSection(msgspec.Struct):
    value: Any = None
    unique: bool | str = True
    distinct: Annotated[int, Meta(ge=1, le=10**15)] = 1
    format: str = "{n}"
    skew: Annotated[float, Meta(ge=0, le=5)] = 0.0
    choices: Any = None
    weights: list[Any] | None = None
    time: kinds.TimeUnit = "second"
    days: Annotated[float, Meta(ge=0.001, le=36_500)] = 30.0
    bytes: Annotated[int, Meta(ge=1, le=ITEM_SIZE_MAX)] = 1
    shards: Annotated[int, Meta(ge=1, le=SHARDS_MAX)] = 1
    of: str = ""
    when: dict[str, Any] = {}
    stored: bool = True


def entity_of(name: str, raw: object, tables: list[str], count: int) -> Entity:
    """Parse an entity's section. `count` is the default for an entity without given items. Raises DesignError."""
    path = ("entities", name)
    given = section(raw, _EntitySection, path)
    if not given.table and len(tables) > 1:
        raise DesignError(f"[{dotted(path)}] lacks table, and the design has several.", path)
    table = given.table or tables[0]
    check_known(table, tables, "a table of the design", (*path, "table"))
    if not given.attributes and not given.items:
        raise DesignError(f"[{dotted(path)}] needs attributes or items.", path)
    # The tag $M converts each item as a map, even if its only attribute has the name of a tag.
    items = tuple(value_of({"$M": each}, (*path, "items"))["M"] for each in given.items)
    names = {*given.attributes, *(name for item in items for name in item)}
    attributes = {each: _attribute(raw, names, (*path, "attributes", each)) for each, raw in given.attributes.items()}
    count = max(len(items), given.count or len(items) or count)
    for each in given.identity:
        check_known(each, names, "an attribute of its entity", (*path, "identity"))
    return Entity(name, table, count, _in_order(attributes, (*path, "attributes")), items, tuple(given.identity))


def _attribute(raw: Any, names: set[str], path: KeyPath) -> AttributeRule:
    """Parse the rule of one attribute. `names` are all attributes of its entity."""
    if not path[-1]:
        raise DesignError("An attribute's name cannot be empty.", path[:-1])
    if not isinstance(raw, dict) or any(key.startswith("$") for key in raw):
        raw = {"value": raw}  # a bare value, or one with a type tag such as $B, is short for this
    given = section(raw, _AttributeSection, path)
    chosen = raw.keys() & _OPTIONS.keys()
    if len(chosen) != 1:
        raise DesignError(f"{dotted(path[-1:])} needs exactly one of {', '.join(_OPTIONS)}.", path)
    kind = chosen.pop()
    unexpected = raw.keys() - {kind, *_OPTIONS[kind], "when", "stored"}
    if unexpected:
        key = next(iter(unexpected))
        advice = ' Write unique = "O{n:04}".' if (kind, key) == ("unique", "format") else ""
        raise DesignError(f"{key} does not go with {kind}.{advice}", (*path, key))
    when = comparisons_of(given.when, names, (*path, "when"))
    rule = AttributeRule(_distribution(kind, given, (*path, kind)), when, given.stored)
    for each in rule.inputs:
        check_known(each, names, "an attribute of its entity", path)
    return rule


def _distribution(kind: str, given: _AttributeSection, path: KeyPath) -> Distribution:
    match kind:
        case "value" if isinstance(given.value, str):
            template = parse_template(given.value, path[:-1])
            return template if template.inputs else Choices((template.of({}),))
        case "value":
            return Choices((value_of(given.value, path[:-1]),))
        case "unique":
            return kinds.Numbered(_format("{n}" if given.unique is True else given.unique or "", path))
        case "distinct":
            return kinds.Numbered(_format(given.format, path), given.distinct, given.skew)
        case "time":
            return kinds.CreationTime(given.time, given.days)
        case "bytes":
            return kinds.Filler(given.bytes)
        case "shards":
            return ComputedShard(given.shards, given.of) if given.of else kinds.RandomShard(given.shards)
    return _choices(given.choices, given.weights, path)


def _choices(raw: object, weights: list[Any] | None, path: KeyPath) -> Choices:
    """Parse `choices`: a list of values with optional `weights`, or a table from values to weights."""
    if weights is None:
        weights = []
        if isinstance(raw, dict):
            weights = list(raw.values())
        elif isinstance(raw, list):
            weights = [1] * len(raw)
    elif not isinstance(raw, list) or len(raw) != len(weights):
        raise DesignError("weights needs a list of choices, and one number for each.", (*path[:-1], "weights"))
    is_valid = all(type(each) in (int, float, Decimal) and 0 < float(Decimal(each)) < 1e18 for each in weights)
    if not isinstance(raw, dict | list) or not raw or not is_valid:
        raise DesignError("choices needs a list of values, or a table of them; give only weights above 0.", path)
    sums = list(accumulate(map(float, weights)))
    return Choices(tuple(value_of(each, path) for each in raw), tuple(each / sums[-1] for each in sums))


def _format(text: str, path: KeyPath) -> ValueTemplate:
    template = parse_template(text, path)
    if set(template.inputs) != {"n"}:
        raise DesignError('A format needs the field {n} and no other, as in "C{n:03}".', path)
    return template


def parse_template(text: str, path: KeyPath) -> ValueTemplate:
    """Parse a template such as ORDER#{id:08}. Raises DesignError."""
    parts: list[str | Field] = []
    for token in _TOKEN.finditer(text):
        whole, name, width = token.group(0, 1, 2)
        if whole in ("{", "}"):
            raise DesignError(
                "A brace is not closed, or holds no name. Write {name} for an attribute, and {{ or }} for a brace.",
                path,
            )
        if name:
            parts.append(Field(name, int(width or 0)))
        elif whole in ("{{", "}}"):
            parts.append(whole[0])
        else:
            parts.append(whole)
    return ValueTemplate(tuple(parts))


def _in_order(attributes: dict[str, AttributeRule], path: KeyPath) -> dict[str, AttributeRule]:
    """Return the attributes, each after those that it depends on. Refuse cycles and oversized templates."""
    needs = {name: [*each.inputs, *each.when] for name, each in attributes.items()}
    try:
        order = [name for name in TopologicalSorter(needs).static_order() if name in attributes]
    except CycleError as error:
        cycle = error.args[1]
        raise DesignError(
            f"An attribute cannot be made of itself: {' needs '.join(reversed(cycle))}.", (*path, cycle[0])
        ) from None
    parts: dict[str, int] = {}
    for name in order:
        parts[name] = 1 + sum(parts.get(each, 1) for each in attributes[name].inputs)
        if parts[name] > PARTS_MAX:
            raise DesignError(f"{dotted((name,))} is made of more than {PARTS_MAX} parts.", (*path, name))
    return {name: attributes[name] for name in order}
