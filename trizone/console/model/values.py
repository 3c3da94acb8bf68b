"""Items as the editor and the grid show them. The parsers raise ValueError or ApiError.

*Typed* text is DynamoDB JSON, such as {"n": {"N": "1"}}. *Plain* text has bare values, such as {"n": 1}.
"""

import json
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from trizone.console.model.cells import Cells, GridCell, escape_invisible
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import AttributeValue, Item, canonical_item, canonical_value
from trizone.formats.plain_json import brief_text, parse_exact, parse_plain, plain_text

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
    """Parse a field's text as the type `kind` if that is in `TYPES`, and otherwise as a plain value."""
    return canonical_value({kind: text if kind == "S" else text.strip()} if kind in TYPES else parse_plain(text))


def parse_vector(text: str) -> list[AttributeValue]:
    """Parse numbers with commas or spaces between them, perhaps in brackets, or a list in DynamoDB JSON."""
    text = text.strip().removeprefix("\ufeff")
    if "{" in text:
        found = parse_exact(text)
        elements = found.get("L") if isinstance(found, dict) else found
        if not isinstance(elements, list) or not all(isinstance(each, dict) and "N" in each for each in elements):
            raise ValueError("The vector must be a list of numbers, such as [0.1, 0.2]")
        numbers = [str(each["N"]) for each in elements]
    else:
        numbers = re.findall(r"[^\s,]+", text[1:-1] if text[:1] + text[-1:] in ("[]", "()") else text)
    for place, number in enumerate(numbers, 1):
        try:
            canonical_value({"N": number})
        except ApiError:
            raise ValueError(f"Element {place} of the vector is not a valid number: {number[:50]}") from None
    return [{"N": number} for number in numbers]


def blank_item(key_types: Mapping[str, str]) -> Item:
    """Return the item that the editor starts with, which has only blank keys."""
    return {name: {kind: "0" if kind == "N" else ""} for name, kind in key_types.items()}


def value_text(value: AttributeValue) -> str:
    """Return the beginning of a value, and the length of a long list of numbers.

    A string has quotes only if it is empty, or has outer spaces or invisible characters.
    """
    string: str = value.get("S", "")
    text = string[: CELL_LENGTH_MAX + 1]
    if not string or string != string.strip() or text != escape_invisible(text):
        text = escape_invisible(brief_text(value, CELL_LENGTH_MAX))
    if (
        len(text) > CELL_LENGTH_MAX
        and len(elements := value.get("L", ())) > 2
        and all("N" in each for each in elements)
    ):
        text = f"{len(elements):,} numbers: {plain_text({'L': elements[:2]})[:-1]}, …]"
    return text if len(text) <= CELL_LENGTH_MAX else text[:CELL_LENGTH_MAX] + "…"


def key_text(key: Item) -> str:
    """The values of a key."""
    return " · ".join(map(value_text, key.values()))


def item_rows(items: Sequence[Item], keys: Sequence[str]) -> tuple[list[str], list[Cells]]:
    """Return a grid's headings and rows, with the keys first and then the commonest attributes.

    Each row's first cell is a button that sends the item's position.
    """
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
