"""Guesses an entity's `attributes` from a sample of its items."""

from __future__ import annotations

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
_NUMBERED: Final = re.compile(r"([^0-9]*)[0-9]+")
_Column = list[AttributeValue | None]
"""An attribute's value in each item."""


class Inference:
    """`attributes` generates items like these, of which production has `count`. `label` sets unique keys apart."""

    def __init__(self, table: Table, items: Sequence[Item], count: int, label: str) -> None:
        self._table, self._count, self._label, self._size = table, count, label, len(items)
        counts = Counter(name for item in items for name in item)
        keys = [name for name in table.attribute_types if name in counts]
        others = [name for name, times in counts.most_common(ATTRIBUTES_MAX) if 2 * times >= len(items)]
        self._columns = {name: [item.get(name) for item in items] for name in (*table.keys.attributes, *keys, *others)}
        self._roots: dict[str, list[str]] = {}
        self._flags: dict[tuple[bool, ...], str] = {}
        self.attributes: dict[str, Any] = dict.fromkeys(self._columns)
        templates = {name: self._template(name) for name in list(self._columns) if name in keys}
        for name, column in self._columns.items():
            rule = templates.get(name) or self._rule(name, [each for each in column if each])
            self.attributes[name] = rule if name in counts else {**_as_table(rule), "stored": False}
        self._make_key_unique()
        for name in keys:
            self._make_sparse(name)

    def _template(self, name: str) -> str:
        """A key that is a copy, or has parts between #. A part that no attribute has becomes one that is not stored."""
        column = self._columns[name]
        if name not in self._table.keys.attributes and (original := self._equal(column, name)):
            self._roots[name] = self._roots.get(original, [original])
            return f"{{{original}}}"
        rows = [each["S"].split("#") if each and "S" in each else None for each in column]
        lengths = {len(each) for each in rows if each}
        if len(lengths) != 1 or not 1 < (length := lengths.pop()) <= PARTS_MAX or not _FIELD.fullmatch(name):
            return ""
        parts, self._roots[name] = [], []
        for place in range(length):
            part: _Column = [{"S": each[place]} if each else None for each in rows]
            if len(texts := {each["S"] for each in part if each}) == 1:
                parts.append(template_literal(texts.pop()))
                continue
            if not (source := self._equal(part, name, as_text=True)):
                self._columns[source := self._free(f"{name}_{place + 1}")] = part
            self._roots[name] += self._roots.get(source, [source])
            parts.append(f"{{{source}}}")
        return "#".join(parts)

    def _equal(self, column: _Column, name: str, *, as_text: bool = False) -> str:
        """An attribute that all items have, with the same values. It is no later key, so that no cycle arises."""
        for other, values in self._columns.items():
            is_usable = other not in self._table.attribute_types or other in self._roots or _is_plain(values)
            is_usable &= other not in self._table.attribute_types or as_text or other in self._table.keys.attributes
            if other != name and is_usable and _FIELD.fullmatch(other) and all(values):
                texts = ({"S": each["N"]} if as_text and each and "N" in each else each for each in values)
                if name not in self._roots.get(other, ()) and all(
                    not a or a == b for a, b in zip(column, texts, strict=True)
                ):
                    return other
        return ""

    def _rule(self, name: str, values: list[AttributeValue]) -> Any:
        kind = Counter(next(iter(each)) for each in values).most_common(1)[0][0]
        values = [each for each in values if kind in each]
        counts, size = Counter(map(dump, values)), round(fmean(item_size({"": each}) for each in values))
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
        number, commonest = self._distinct(name, counts), max(counts.values())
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
        """A Scan reads whole item collections. Other values are estimated from the rare ones (Chao, 1984)."""
        if self._count <= self._size:
            return len(counts)
        if self._roots_of(self._table.keys.hash) == [name] and len(counts) > CHOICES_MAX:
            return round(len(counts) * self._count / self._size)
        times = Counter(counts.values())
        return min(self._count, len(counts) + times[1] * (times[1] - 1) // (2 * times[2] + 2))

    def _roots_of(self, keys: Iterable[str]) -> list[str]:
        """The attributes that these keys are made of."""
        return [root for key in keys for root in self._roots.get(key, [key])]

    def _make_key_unique(self) -> None:
        """Real keys are unique, which independent attributes would not be.

        A part of a partition key, the table's or an index's, may be hot. It gives way last, and the least skewed first.
        """
        roots = self._roots_of(keys := self._table.keys.attributes)
        rules = {
            root: rule for root in roots if isinstance(rule := self.attributes[root], dict) and "value" not in rule
        }
        if not rules:
            return
        schemas = (self._table.keys, *(index.keys for index in self._table.global_indexes))
        hashed = self._roots_of(key for schema in schemas for key in schema.hash)
        heat = {root: _commonest(self._columns[root]) if root in hashed else 0 for root in rules}
        name = min(reversed(rules), key=lambda root: ("unique" not in rules[root], heat[root]))
        texts = [each["S"] for each in self._columns[name] if each and "S" in each]
        is_timed = rules[name].get("time") in ("second", "millisecond") and rules[name]["days"] >= 1
        if not is_timed and all(each and "B" not in each for each in self._columns[name]):
            prefix = template_literal(self._label) if name in keys else ""
            hidden = {"stored": False} if "stored" in rules[name] else {}
            self.attributes[name] = {"unique": prefix + _format(texts) if texts else True, **hidden}

    def _make_sparse(self, name: str) -> None:
        """Attributes that occur together share a flag."""
        if all(present := tuple(map(bool, self._columns[name]))):
            return
        if present not in self._flags:
            flag = self._flags[present] = self._free(f"has_{name}")
            self.attributes[flag] = {"choices": {"yes": sum(present), "no": present.count(False)}, "stored": False}
        self.attributes[name] = {**_as_table(self.attributes[name]), "when": {self._flags[present]: "yes"}}

    def _free(self, name: str) -> str:
        while name in self._columns or name in self.attributes or name in self._table.attribute_types:
            name += "_"
        return name


def _skew(distinct: int, commonest: int, items: int) -> float | None:
    """The exponent that gives the commonest value its share, if that is far above an even one."""
    if commonest < HOT_SHARE_MIN * items or commonest * distinct < HOT_FACTOR_MIN * items:
        return None

    def error(skew: float) -> float:
        _, share = Numbered(ValueTemplate(()), distinct, skew).draw(Draw(1, 0.0, 1, 1, None))
        return abs(share - commonest / items)

    return min((tenths / 10 for tenths in range(1, 51)), key=error)


def _commonest(column: _Column) -> int:
    return max(Counter(dump(each) for each in column if each).values(), default=0)


def _is_plain(column: _Column) -> bool:
    return not any("#" in each.get("S", "") for each in column if each)


def _as_table(rule: Any) -> dict[str, Any]:
    return rule if isinstance(rule, dict) and not next(iter(rule)).startswith("$") else {"value": rule}


def _time(texts: list[str]) -> dict[str, Any] | None:
    if all(map(_TIME.fullmatch, texts)):
        first, last = (each.removesuffix("Z").removesuffix("+00:00") for each in (min(texts), max(texts)))
        with suppress(ValueError):
            early, late = (datetime.fromisoformat(each + "-01" * (len(each) == 7)) for each in (first, last))
            days = min(36_500, max(1, round((late - early).total_seconds() / DAY_S)))
            return {"time": _UNITS.get(len(last), "millisecond"), "days": days}
    return None


def _format(texts: list[str]) -> str:
    """Gives values of the same length, with the prefix that they share before a number."""
    prefixes = {found[1] if (found := _NUMBERED.fullmatch(each)) else "" for each in texts}
    prefix = prefixes.pop() if len(prefixes) == 1 else ""
    width = min(99, max(1, round(fmean(map(len, texts))) - len(prefix)))
    return f"{template_literal(prefix)}{{n:0{width}}}"
