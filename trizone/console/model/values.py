"""Items as the editor and the grid show them. The parsers raise ValueError or ApiError."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from trizone.console.model.cells import Cells, GridCell
from trizone.dynamo.values import AttributeValue, Item, canonical_item, canonical_value
from trizone.formats.plain_json import parse_exact, parse_plain, plain_text

TYPES: Final = {"S": "String", "N": "Number", "B": "Binary"}
CELL_LENGTH_MAX: Final = 200
COLUMNS_MAX: Final = 30


def item_text(item: Item, keys: Sequence[str], *, typed: bool) -> str:
    """DynamoDB JSON or plain values, with the keys first."""
    ordered = {name: item[name] for name in keys if name in item} | item
    return json.dumps(ordered, indent=2, ensure_ascii=False) if typed else plain_text({"M": ordered}, "")


def parse_item(text: str, *, typed: bool) -> Item:
    """The inverse of `item_text`."""
    text = text.removeprefix("\ufeff")
    item = parse_exact(text) if typed else parse_plain(text).get("M")
    if not isinstance(item, dict):
        raise ValueError("An item must be a JSON object")
    return canonical_item(json.loads(json.dumps(item)))


def parse_value(kind: str, text: str) -> AttributeValue:
    """A form's field: one of `TYPES`, or else a plain value."""
    return canonical_value({kind: text if kind == "S" else text.strip()} if kind in TYPES else parse_plain(text))


def blank_item(key_types: Mapping[str, str]) -> Item:
    """What the editor starts with."""
    return {name: {kind: "0" if kind == "N" else ""} for name, kind in key_types.items()}


def value_text(value: AttributeValue) -> str:
    """The beginning of a value. Only a blank string has quotes."""
    text: str = value["S"] if value.get("S", "").strip() else plain_text(value)
    return text if len(text) <= CELL_LENGTH_MAX else text[:CELL_LENGTH_MAX] + "…"


def key_text(key: Item) -> str:
    """The values of a key."""
    return " · ".join(map(value_text, key.values()))


def item_rows(items: Sequence[Item], keys: Sequence[str]) -> tuple[list[str], list[Cells]]:
    """The headings and rows: the keys, then the commonest attributes. The first cell's action is the item's index."""
    counts = Counter(name for item in items for name in item)
    names = [name for name in keys if name in counts or not items]
    names += sorted(counts.keys() - set(keys), key=lambda name: (-counts[name], name))
    shown, hidden = names[:COLUMNS_MAX], set(names[COLUMNS_MAX:])
    rows: list[Cells] = []
    for index, item in enumerate(items):
        cells = [_cell(item.get(name)) for name in shown] or [GridCell("")]
        more = [GridCell(f"{len(item.keys() & hidden)} more", "muted")] if hidden else []
        rows.append([GridCell(cells[0].text or "Open", "value", action=str(index)), *cells[1:], *more])
    return [*shown, "…"] if hidden else shown or ["Item"], rows


def _cell(value: AttributeValue | None) -> GridCell:
    return GridCell("") if value is None else GridCell(value_text(value), f"value type-{next(iter(value))}")
