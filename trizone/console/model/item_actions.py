"""The requests that search and change items. Names and values always travel as placeholders."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.forms import whole_number
from trizone.console.model.values import parse_value, parse_vector
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.expressions.placeholders import Placeholders
from trizone.dynamo.values import Item
from trizone.toolkit.terminal.text import counted

KEY_OPERATORS: Final = {
    **{sign: f"{{}} {sign} {{}}" for sign in ("=", "<", "<=", ">", ">=")},
    "between": "{} BETWEEN {} AND {}",
    "begins with": "begins_with({}, {})",
}
OPERATORS: Final = KEY_OPERATORS | {
    "<>": "{} <> {}",
    "contains": "contains({}, {})",
    "exists": "attribute_exists({})",
    "does not exist": "attribute_not_exists({})",
}
RESULTS_MAX: Final = 100
EXPRESSION_ATTRIBUTES_MAX: Final = 100
"""An expression has at most 4 KB, so wider items use the legacy parameters."""
# Parts of a PartiQL statement: white space and comments, and a quoted or bare name.
_GAP: Final = r"(?>\s|--[^\r\n]*|/\*.*?\*/)*+"
_NAME: Final = r'(?>"[^"]*"|\w+)'
_PLAIN_SELECT: Final = rf"(?is){_GAP}select\b{_GAP}(?:\*|{_NAME}(?:{_GAP},{_GAP}{_NAME})*+){_GAP}from\b{_GAP}({_NAME})"
"""Matches a SELECT of whole attributes, and captures the table's name.

Paths are excluded: the column of parent.id is named id, and could be mistaken for the key.
"""


@dataclass
class Criterion:
    """One line of the search form. `upper` is the second value of "between"."""

    name: str = ""
    kind: str = "S"
    operator: str = "="
    value: str = ""
    upper: str = ""

    @property
    def operands(self) -> list[str]:
        """The values that the operator takes."""
        return [self.value, self.upper][: OPERATORS[self.operator].count("{}") - 1]


class _Aliases(Placeholders):
    """Builds conditions. `fill` puts placeholders into a template, and `request` adds their definitions."""

    def matching(self, criteria: Sequence[Criterion]) -> str:
        return " AND ".join(
            self.fill(OPERATORS[each.operator], each.name, *(parse_value(each.kind, text) for text in each.operands))
            for each in criteria
        )

    def unchanged(self, old: Item, added: Sequence[str] = ()) -> str:
        """Return the condition that the attributes of `old` have their values, and those in `added` are absent."""
        equal = [self.fill(OPERATORS["="], name, value) for name, value in old.items()]
        return " AND ".join(equal + [self.fill(OPERATORS["does not exist"], name) for name in added])


def search(
    table: TableSpec, index: str, keys: Sequence[Criterion], filters: Sequence[Criterion], *, descending: bool
) -> ApiAction:
    """Return a Query if the partition key has a value, otherwise a Scan. Raises ValueError and ApiError."""
    if any(each.value and not each.name for each in filters):
        raise ValueError("A filter needs the name of an attribute")
    keys, filters = [each for each in keys if any(each.operands)], [each for each in filters if each.name]
    if not table.key(index, "HASH").keys() <= {each.name for each in keys}:
        keys, filters = [], [*keys, *filters]
    if descending and not keys:
        raise ValueError("Descending order needs a value for the partition key")
    aliases = _Aliases()
    request: Json = {"TableName": table.name} | ({"IndexName": index} if index else {})
    request |= aliases.request(
        KeyConditionExpression=aliases.matching(keys), FilterExpression=aliases.matching(filters)
    )
    if table.indexes.get(index) not in table.global_indexes:
        request["ConsistentRead"] = True
    return ApiAction("Query" if keys else "Scan", request | ({"ScanIndexForward": False} if descending else {}))


def search_vectors(table: TableSpec, index: str, vector: str, top: str, values: Mapping[str, str]) -> ApiAction:
    """Return the request for the `top` items nearest to `vector`.

    `values` are those that the index's partition key and filter attributes must have; empty ones do not filter. Raises
    ValueError and ApiError.
    """
    numbers, dimensions = parse_vector(vector), table.vector_spaces[index].dimensions
    if not numbers:
        raise ValueError(f"Enter a vector of {counted(dimensions, 'number')}, or take that of an item")
    if len(numbers) != dimensions:
        raise ValueError(f"The vector has {counted(len(numbers), 'number')}, and {index} needs {dimensions:,}")
    if missing := [name for name in table.search_schema(index, "HASH") if not values.get(name)]:
        raise ValueError(f"A search of {index} needs a value for {missing[0]}")
    schema, aliases = table.search_schema(index), _Aliases()
    criteria = [Criterion(name, kind, value=values[name]) for name, kind in schema.items() if values.get(name)]
    request = {"TableName": table.name, "IndexName": index, "TopK": whole_number("Results", top, RESULTS_MAX)}
    condition = aliases.request(SearchConditionExpression=aliases.matching(criteria))
    return ApiAction("SearchVectors", request | condition | {"SearchVector": numbers})


def vector_text(table: TableSpec, index: str, item: Item | None) -> str:
    """The item's vector, as `search_vectors` takes it. Raises ValueError."""
    if item is None:
        raise ValueError("There is no item with this key")
    name = table.vector_spaces[index].attribute
    if not (elements := item.get(name, {}).get("L")) or any("N" not in each for each in elements):
        raise ValueError(f"The item has no list of numbers in {name}")
    return f"[{', '.join(each['N'] for each in elements)}]"


def scan_keys(table: TableSpec) -> ApiAction:
    """Reads the keys of all items."""
    aliases = _Aliases()
    members = aliases.request(ProjectionExpression=", ".join(aliases.fill("{}", name) for name in table.key()))
    return ApiAction("Scan", {"TableName": table.name, "ConsistentRead": True} | members)


def is_read(action: ApiAction) -> bool:
    """Return whether a search only reads, and so may be repeated. Only a PartiQL statement can write."""
    statement = action.request.get("Statement", "SELECT")
    return bool(re.match(rf"(?is){_GAP}select\b", statement))


def reads_table(action: ApiAction, name: str) -> bool:
    """Whether a search certainly returns items of this table, with each attribute under its own name."""
    if (statement := action.request.get("Statement")) is None:
        return True
    found = re.match(_PLAIN_SELECT, statement)
    return found is not None and found[1] in (name, f'"{name}"')


def key_of(table: TableSpec, item: Item) -> Item:
    """Return the item's key attributes. Raises ValueError if one is missing."""
    if missing := table.key().keys() - item.keys():
        raise ValueError(f"The item needs the key attribute {min(missing)!r}")
    return {name: item[name] for name in table.key()}


def get_item(table: TableSpec, item: Item) -> ApiAction:
    """Reads the current version of an item."""
    return ApiAction("GetItem", {"TableName": table.name, "Key": key_of(table, item), "ConsistentRead": True})


def create_item(table: TableSpec, item: Item) -> ApiAction:
    """Return a PutItem that fails if the key exists."""
    aliases = _Aliases()
    condition = aliases.unchanged({}, list(key_of(table, item))[:1])
    return ApiAction(
        "PutItem", {"TableName": table.name, "Item": item} | aliases.request(ConditionExpression=condition)
    )


def update_item(table: TableSpec, old: Item, new: Item) -> ApiAction:
    """Return an UpdateItem that turns `old` into `new`.

    It fails if someone has meanwhile changed an attribute that either version names. No condition can detect other new
    attributes, so the update keeps them.
    """
    request: Json = {"TableName": table.name, "Key": key_of(table, new)}
    if request["Key"] != key_of(table, old):
        raise ValueError("A key cannot change; use Duplicate to save the item under another key")
    changed = {name: value for name, value in new.items() if old.get(name) != value}
    added, removed = sorted(new.keys() - old.keys()), sorted(old.keys() - new.keys())
    if len(old | new) > EXPRESSION_ATTRIBUTES_MAX:
        updates: Json = {name: {"Action": "PUT", "Value": value} for name, value in changed.items()}
        updates |= {name: {"Action": "DELETE"} for name in removed}
        return ApiAction("UpdateItem", request | {"AttributeUpdates": updates} | _expected(old, added))
    aliases = _Aliases()
    update = aliases.update(changed, removed)
    members = aliases.request(UpdateExpression=update, ConditionExpression=aliases.unchanged(old, added))
    return ApiAction("UpdateItem", request | members)


def delete_item(table: TableSpec, old: Item) -> ApiAction:
    """Return a DeleteItem that fails if one of the item's attributes has changed."""
    aliases, wide = _Aliases(), len(old) > EXPRESSION_ATTRIBUTES_MAX
    condition = _expected(old, ()) if wide else aliases.request(ConditionExpression=aliases.unchanged(old))
    return ApiAction("DeleteItem", {"TableName": table.name, "Key": key_of(table, old)} | condition)


def _expected(old: Item, added: Sequence[str]) -> Json:
    """Return the condition of `_Aliases.unchanged` as the legacy parameter Expected."""
    equal: Json = {name: {"Value": value} for name, value in old.items()}
    return {"Expected": equal | {name: {"Exists": False} for name in added}}
