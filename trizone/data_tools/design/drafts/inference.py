"""Guesses rules that generate items like those of a sample, for the draft of a design file.

The result is the section [entities.NAME.attributes] of docs/using/design-file.md. A composite key such as ORDER#17
becomes a *template*, such as ORDER#{id}, and the attributes that it is made of are its *roots*. Any other attribute
gets a *rule*, such as {"distinct": 100}.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import datetime
from statistics import fmean
from typing import Any, Final

from trizone.data_tools.design.distributions import DAY_S, Draw, Numbered, ValueTemplate
from trizone.data_tools.design.file.writing import constant, plain_value, template_literal
from trizone.dynamo.item import item_size
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, Item, dump

ATTRIBUTES_MAX: Final = 100
CHOICES_MAX: Final = 12
HOT_SHARE_MIN: Final = 0.1
HOT_FACTOR_MIN: Final = 4
"""A value is hot if it has `HOT_SHARE_MIN` of the items, and this many times an even share."""
CHANCE_ITEMS_MAX: Final = 20
"""One segment of a sample may have this many items of any of the table's collections."""
PARTS_MAX: Final = 8
VALUE_BYTES_MAX: Final = 80
"""A larger value that is no key is described only by its size."""
_FIELD: Final = re.compile(r"[\w.-]+")
_TIME: Final = re.compile(
    r"[12][0-9]{3}-[0-9]{2}(-[0-9]{2}(T[0-9]{2}(:[0-9]{2}(:[0-9]{2}(\.[0-9]+)?)?)?)?)?(Z|\+00:00)?"
)
_UNITS: Final = {7: "month", 10: "day", 13: "hour", 16: "minute", 19: "second"}
"""The precision of an ISO 8601 time, by its length."""
_NUMBERED: Final = re.compile(r"([^0-9]*)[0-9]+")
type _Column = list[AttributeValue | None]
"""An attribute's value in each item."""


class Inference:
    """The rules for one entity, which the constructor computes into `attributes`.

    Production has `count` items like `items`. `label` prefixes unique keys, so that entities do not share a key.
    """

    def __init__(self, table: Table, items: Sequence[Item], count: int, label: str) -> None:
        self._table = table
        self._count = count
        self._label = label
        self._size = len(items)
        counts = Counter(name for item in items for name in item)
        keys = [name for name in table.attribute_types if name in counts]
        others = [name for name, times in counts.most_common(ATTRIBUTES_MAX) if 2 * times >= len(items)]
        self._columns = {name: [item.get(name) for item in items] for name in (*table.keys.attributes, *keys, *others)}
        self._roots: dict[str, list[str]] = {}  # by key that has a template
        self._flags: dict[tuple[bool, ...], str] = {}  # the flags of `_make_sparse`, by which items have their key
        self.attributes: dict[str, Any] = dict.fromkeys(self._columns)
        templates = {name: self._template(name) for name in list(self._columns) if name in keys}
        for name, column in self._columns.items():
            rule = templates.get(name) or self._rule(name, [each for each in column if each])
            self.attributes[name] = rule if name in counts else {**_as_table(rule), "stored": False}
        self._make_key_unique()
        for name in keys:
            self._make_sparse(name)

    def _template(self, name: str) -> str:
        """Return the template of a key that copies an attribute or has parts between #, or else an empty string.

        A part that equals no attribute is added as a column, and becomes an attribute that is not stored.
        """
        column = self._columns[name]
        if name not in self._table.keys.attributes and (original := self._equal(column, name)):
            self._roots[name] = self._roots.get(original, [original])
            return f"{{{original}}}"
        rows = [each["S"].split("#") if each and "S" in each else None for each in column]
        lengths = {len(each) for each in rows if each}
        if len(lengths) != 1:
            return ""
        length = lengths.pop()
        if not 1 < length <= PARTS_MAX or not _FIELD.fullmatch(name):
            return ""
        parts = []
        self._roots[name] = []
        for place in range(length):
            part: _Column = [{"S": each[place]} if each else None for each in rows]
            texts = {each["S"] for each in part if each}
            if len(texts) == 1:
                parts.append(template_literal(texts.pop()))
                continue
            if not (source := self._equal(part, name, as_text=True)):
                source = self._free(f"{name}_{place + 1}")
                self._columns[source] = part
            self._roots[name] += self._roots.get(source, [source])
            parts.append(f"{{{source}}}")
        return "#".join(parts)

    def _equal(self, column: _Column, name: str, *, as_text: bool = False) -> str:
        """Return another attribute that all items have, with the column's values, or else an empty string.

        A key that may get a template later is never chosen, so that no cycle arises. With `as_text`, a number equals
        its digits.
        """
        for other, values in self._columns.items():
            is_usable = True
            if other in self._table.attribute_types:  # a key of the table or of an index
                is_resolved = other in self._roots or _is_plain(values)
                is_usable = is_resolved and (as_text or other in self._table.keys.attributes)
            if other != name and is_usable and _FIELD.fullmatch(other) and all(values):
                texts = ({"S": each["N"]} if as_text and each and "N" in each else each for each in values)
                matches = (not ours or ours == theirs for ours, theirs in zip(column, texts, strict=True))
                if name not in self._roots.get(other, ()) and all(matches):
                    return other
        return ""

    def _rule(self, name: str, values: list[AttributeValue]) -> Any:
        """Return the rule for an attribute with these values. Only those of the commonest type count."""
        kind = Counter(next(iter(each)) for each in values).most_common(1)[0][0]
        values = [each for each in values if kind in each]
        counts = Counter(map(dump, values))
        size = round(fmean(item_size({"": each}) for each in values))
        distinct = list({dump(each): each for each in values}.values())
        is_key = name in self._table.attribute_types or any(name in roots for roots in self._roots.values())
        if name == self._table.ttl_attribute and kind == "N":
            return {"time": "epoch"}
        if not is_key and (size > VALUE_BYTES_MAX or (kind not in ("S", "N", "BOOL") and len(counts) > 1)):
            return {"bytes": max(1, size)}
        if kind == "S" and (rule := _time([each["S"] for each in values])):
            return rule
        if len(counts) == 1:
            return constant(values[0])
        number = self._distinct(name, counts)
        commonest = max(counts.values())
        # A Scan returns the items of a partition key together, so a few repeats in a partial sample show no skew.
        is_sampled_together = self._count > self._size and name in self._roots_of(self._table.keys.hash)
        is_chance = is_sampled_together and commonest <= CHANCE_ITEMS_MAX
        skew = None if is_chance else _skew(number, commonest, len(values))
        if kind not in ("S", "N") or len(counts) <= min(CHOICES_MAX, len(values) // 3):
            if kind == "S" and all(each["S"] for each in distinct):
                return {"choices": {each["S"]: counts[dump(each)] for each in distinct}}
            kept = sorted(distinct, key=lambda each: -counts[dump(each)])[:CHOICES_MAX]
            return {"choices": list(map(plain_value, kept)), "weights": [counts[dump(each)] for each in kept]}
        format_ = _format([each["S"] for each in values]) if kind == "S" else None
        if len(counts) == len(values):
            return {"unique": format_ or True}
        return {"distinct": number, "format": format_, "skew": skew}

    def _distinct(self, name: str, counts: Counter[bytes]) -> int:
        """Estimate how many distinct values the attribute has in production.

        A Scan reads whole item collections, so partition keys grow in proportion to the items. Other values are
        estimated from those that occur once or twice (Chao, 1984).
        """
        if self._count <= self._size:
            return len(counts)
        if self._roots_of(self._table.keys.hash) == [name] and len(counts) > CHOICES_MAX:
            return round(len(counts) * self._count / self._size)
        times = Counter(counts.values())
        return min(self._count, len(counts) + times[1] * (times[1] - 1) // (2 * times[2] + 2))

    def _roots_of(self, keys: Iterable[str]) -> list[str]:
        """Return the attributes that these keys are made of."""
        return [root for key in keys for root in self._roots.get(key, [key])]

    def _make_key_unique(self) -> None:
        """Make one root of the primary key unique, because independently drawn attributes would repeat keys.

        A part of a partition key, the table's or an index's, may be hot. It is chosen last, and the least skewed first.
        """
        keys = self._table.keys.attributes
        rules = {}
        for root in self._roots_of(keys):
            rule = self.attributes[root]
            if isinstance(rule, dict) and "value" not in rule:
                rules[root] = rule
        if not rules:
            return
        schemas = (self._table.keys, *(index.keys for index in self._table.global_indexes))
        hashed = self._roots_of(key for schema in schemas for key in schema.hash)
        heat = {root: _commonest(self._columns[root]) if root in hashed else 0 for root in rules}
        # Prefer a root that is unique already, then the least skewed, and then the last one of the key.
        name = min(reversed(rules), key=lambda root: ("unique" not in rules[root], heat[root]))
        texts = [each["S"] for each in self._columns[name] if each and "S" in each]
        is_timed = rules[name].get("time") in ("second", "millisecond") and rules[name]["days"] >= 1
        if not is_timed and all(each and "B" not in each for each in self._columns[name]):
            prefix = template_literal(self._label) if name in keys else ""
            hidden = {"stored": False} if "stored" in rules[name] else {}
            self.attributes[name] = {"unique": prefix + _format(texts) if texts else True, **hidden}

    def _make_sparse(self, name: str) -> None:
        """Make a key that some items lack depend on an unstored flag. Keys that occur together share a flag."""
        present = tuple(map(bool, self._columns[name]))
        if all(present):
            return
        if present not in self._flags:
            flag = self._flags[present] = self._free(f"has_{name}")
            self.attributes[flag] = {"choices": {"yes": sum(present), "no": present.count(False)}, "stored": False}
        self.attributes[name] = {**_as_table(self.attributes[name]), "when": {self._flags[present]: "yes"}}

    def _free(self, name: str) -> str:
        """Return the name, with underscores added until no attribute has it."""
        while name in self._columns or name in self.attributes or name in self._table.attribute_types:
            name += "_"
        return name


def _skew(distinct: int, commonest: int, items: int) -> float | None:
    """Return the Zipf exponent that gives the commonest value its share, if that is far above an even one."""
    if commonest < HOT_SHARE_MIN * items or commonest * distinct < HOT_FACTOR_MIN * items:
        return None

    def error(skew: float) -> float:
        # The quantile 0.0 draws the commonest value; the draw's other fields do not affect its share.
        _, share = Numbered(ValueTemplate(()), distinct, skew).draw(Draw(1, 0.0, 1, 1, None))
        return abs(share - commonest / items)

    return min((tenths / 10 for tenths in range(1, 51)), key=error)


def _commonest(column: _Column) -> int:
    """Return how often the commonest value occurs."""
    return max(Counter(dump(each) for each in column if each).values(), default=0)


def _is_plain(column: _Column) -> bool:
    return not any("#" in each.get("S", "") for each in column if each)


def _as_table(rule: Any) -> dict[str, Any]:
    """Return the rule as a TOML table, to which options can be added. A dict such as {"$B": …} is a constant."""
    return rule if isinstance(rule, dict) and not next(iter(rule)).startswith("$") else {"value": rule}


def _time(texts: list[str]) -> dict[str, Any] | None:
    """Return a `time` rule if all the texts are ISO 8601 times."""
    if all(map(_TIME.fullmatch, texts)):
        first, last = (each.removesuffix("Z").removesuffix("+00:00") for each in (min(texts), max(texts)))
        with suppress(ValueError):
            early, late = (datetime.fromisoformat(f"{each}-01" if len(each) == 7 else each) for each in (first, last))
            days = min(36_500, max(1, round((late - early).total_seconds() / DAY_S)))
            return {"time": _UNITS.get(len(last), "millisecond"), "days": days}
    return None


def _format(texts: list[str]) -> str:
    """Return a format, such as C{n:03}, with the texts' mean length and the prefix that they share before a number."""
    prefixes = {match[1] if match else "" for match in map(_NUMBERED.fullmatch, texts)}
    prefix = prefixes.pop() if len(prefixes) == 1 else ""
    width = min(99, max(1, round(fmean(map(len, texts))) - len(prefix)))
    return f"{template_literal(prefix)}{{n:0{width}}}"
