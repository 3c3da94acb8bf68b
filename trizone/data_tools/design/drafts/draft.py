"""Drafts a design file from tables and their sample items, with comments on what the user should fill in.

Each kind of item becomes an *entity*, with starter access patterns that pass `trizone design check`. An entity is
*listed* (the file has its items), *inferred* (the file has rules that generate similar items) or, for an empty table,
*generated* from the key schema alone.
"""

import re
from base64 import b64encode
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from math import ceil
from typing import Any, Final

from trizone.data_tools.design.drafts.entities import entities_in
from trizone.data_tools.design.drafts.inference import Inference
from trizone.data_tools.design.file.reading import design_of
from trizone.data_tools.design.file.writing import plain_item, template_literal, toml_text
from trizone.data_tools.design.model import DesignError, KeyPath
from trizone.data_tools.design.prediction import Prediction
from trizone.data_tools.design.sample import Sample, indexes_of
from trizone.dynamo.indexes import projected_names
from trizone.dynamo.table import Index, Table
from trizone.dynamo.values import Item

TABLES_MAX: Final = 100
ENTITIES_MAX: Final = 200
PATTERNS_MAX: Final = 500
ITEMS_MAX: Final = 1_000
"""The most sample items of one table."""
ITEM_BYTES_MAX: Final = 3 << 20
"""The limit on the text of all listed items."""
LISTED_ITEMS_MAX: Final = 50
"""A live table with more items is inferred rather than listed."""
_INFERRED_ITEMS_MIN: Final = 10
"""Fewer items of an entity are too few to infer rules from."""
_LIVE_ITEMS_KEPT: Final = 100
"""The most items that are listed for one entity of a live table."""
GENERATED_COUNT: Final = 10_000
type _Section = dict[str, Any]
_HEAD: Final = (
    "A first design; run it with `trizone design check FILE`. Then put in each entity's count in production, and "
    "replace the starter patterns with your application's, at their peak rates."
)
_GIVEN: Final = "Add `count` and `attributes` to say how many such items production has, and how their keys are spread."
_GENERATED: Final = "A guess: correct the count and the distributions, and add the other attributes for their size."
_INFERRED: Final = (
    "Guessed from {:,} items. Check the count, `distinct` and the weights; a sample hides rare and hot keys."
)


@dataclass
class TableSource:
    """A table and its sample items, which are valid and have distinct keys.

    `facets` has each item's facet (its kind in a NoSQL Workbench model), or "". A live table has an item `count`.
    """

    table: Table
    items: list[Item] = field(default_factory=list)
    facets: list[str] = field(default_factory=list)
    count: int | None = None


class Draft:
    """A drafted design. `notes` say what it leaves out. The constructor raises DesignError for an invalid table."""

    def __init__(self, sources: Sequence[TableSource]) -> None:
        self._document: dict[str, _Section] = {"tables": {}, "entities": {}, "patterns": {}}
        self._comments: dict[KeyPath, str] = {(): _HEAD}
        self._table_names = {each.table.name for each in sources}
        # The bytes of listed items that each table may have.
        self._room = ITEM_BYTES_MAX // max(1, sum(bool(each.items) for each in sources))
        self.notes: list[str] = []
        for place, source in enumerate(sources):
            later_tables = len(sources) - place - 1  # each needs at least one entity
            self._add(source, ENTITIES_MAX - len(self._document["entities"]) - later_tables)
        patterns = self._document["patterns"]
        if len(patterns) > PATTERNS_MAX:
            self._document["patterns"] = dict(list(patterns.items())[:PATTERNS_MAX])
            self.notes.append(f"Only the first {PATTERNS_MAX} patterns are kept.")
        design_of(self._document)  # validates it

    @property
    def text(self) -> str:
        """The content of the design file."""
        return toml_text(self._document, self._comments)

    def _add(self, source: TableSource, entities_max: int) -> None:
        """Add a table with its entities and patterns to the document."""
        table = source.table
        groups = entities_in(source.items, source.facets, table.keys)
        if len(groups) > entities_max:
            groups = {"": source.items}
        named: dict[str, list[Item]] = {}
        for label, items in groups.items():
            name = self._entity_name(label, table.name, named) if label or len(groups) > 1 else table.name
            named[name] = items
        design = None
        if not source.items:
            design = _design(table, {table.name: _generated(table)})
            self._comments["entities", table.name] = _GENERATED
        elif source.count is not None and source.count > LISTED_ITEMS_MAX:
            design = self._inferred(source, named)
        design = design or self._listed(source, named)
        failing = _failures(design) if source.items else []
        for name in failing:
            self.notes.append(f'The pattern "{name}" is left out, because it fails on these items.')
            del design["patterns"][name]
        self._explain_gaps(table, design)
        for part, sections in design.items():
            self._document[part] |= sections

    def _entity_name(self, label: str, table: str, own: Collection[str]) -> str:
        """Return an unused name for an entity. One with a table's name would hide that table in a pattern's `read`."""
        name = label or f"{table}_other"
        while name in self._table_names or name in self._document["entities"] or name in own:
            name = f"{table}_{name}" if not name.startswith(f"{table}_") else f"{name}_"
        return name

    def _inferred(self, source: TableSource, groups: dict[str, list[Item]]) -> dict[str, _Section] | None:
        """Return a design with inferred entities, or None if the generated items would not be like the real ones."""
        entities = {}
        for name, items in groups.items():
            count = _share(source, items)
            if len(items) < _INFERRED_ITEMS_MIN:
                entities[name] = {"count": count, "items": self._fitting(items, len(groups))}
            else:
                label = f"{name}-" if len(groups) > 1 else ""
                entities[name] = {"count": count, "attributes": Inference(source.table, items, count, label).attributes}
        try:
            design = _design(source.table, entities, groups)
            sample = Sample(design_of(design))
        except DesignError:
            return None
        if sum(map(len, sample.items.values())) > len(sample.stored[source.table.name]):  # generated keys collide
            return None
        for name, entity in entities.items():
            self._comments["entities", name] = _GIVEN if "items" in entity else _INFERRED.format(len(groups[name]))
        return design

    def _listed(self, source: TableSource, groups: dict[str, list[Item]]) -> dict[str, _Section]:
        """Return a design that lists the items of each entity, as far as they fit."""
        entities: dict[str, _Section] = {}
        for name, items in groups.items():
            step = 1 if source.count is None else ceil(len(items) / _LIVE_ITEMS_KEPT)
            kept = self._fitting(items[::step], len(groups))
            if len(kept) < len(items) and source.count is None:
                self.notes.append(f"Only {len(kept):,} of the {len(items):,} items of {name} are kept.")
            count = _share(source, items)
            entities[name] = {"count": count if count > len(kept) else None, "items": kept}
        self._comments["entities", next(iter(groups))] = _GIVEN
        return _design(source.table, entities)

    def _fitting(self, items: Sequence[Item], among: int) -> list[_Section]:
        """Return the first items, at least one, that fit if the table's room is divided `among` so many entities."""
        kept: list[_Section] = []
        room = self._room // among
        for item in map(plain_item, items):
            room -= len(toml_text({"item": [item]}).encode())
            if room < 0 and kept:
                break
            kept.append(item)
        return kept

    def _explain_gaps(self, table: Table, design: dict[str, _Section]) -> None:
        """Add comments on a time to live, and on indexes, that the design does not use yet."""
        if table.ttl_attribute and "time_to_live" not in design["tables"][table.name]:
            text = f"Its time to live is {table.ttl_attribute}. Give an entity that attribute, and set `time_to_live`."
            self._comments["tables", table.name] = text
        for name in indexes_of(table).keys() - {each.get("index") for each in design["patterns"].values()}:
            self._comments["tables", table.name, "indexes", name] = "No pattern reads it yet: it needs sample items."


def _share(source: TableSource, items: Sequence[Item]) -> int:
    """Return how many of the table's items these sample items represent."""
    return max(len(items), round((source.count or 0) * len(items) / len(source.items)))


def _failures(design: dict[str, _Section]) -> list[str]:
    """Return the names of the patterns that fail the design's check."""
    return [each.name for each in Prediction(Sample(design_of(design))).usage.patterns if each.failure]


def _design(table: Table, entities: dict[str, _Section], samples: Mapping[str, Any] = {}) -> dict[str, _Section]:
    """Return the design of one table. `samples` are the items that the entities' attributes were inferred from."""
    shapes = {}  # by entity: the attribute names of each item
    known = {}  # by entity: all its attribute names
    for name, entity in entities.items():
        generated = set(entity.get("attributes") or ())
        given = [generated | set(each) for each in entity.get("items", ())]
        shapes[name] = given or [set(each) for each in samples.get(name, [generated])]
        known[name] = generated.union(*given)
    return _without_none(
        {
            "tables": {table.name: _table(table, set().union(*known.values()))},
            "entities": {name: {"table": table.name, **each} for name, each in entities.items()},
            "patterns": dict(_patterns(table, shapes, known)),
        },
        depth=5,  # down to the deepest options, such as tables.NAME.indexes.NAME.sort_key
    )


def _without_none(section: _Section, depth: int) -> _Section:
    return {
        key: _without_none(each, depth - 1) if isinstance(each, dict) and depth > 1 else each
        for key, each in section.items()
        if each is not None
    }


def _table(table: Table, names: set[str]) -> _Section:
    """Return the section [tables.NAME], with None for keys to omit. `names` are its entities' attributes."""
    is_provisioned = table.billing == "PROVISIONED"
    return {
        "partition_key": table.keys.hash[0],
        "sort_key": next(iter(table.keys.range), None),
        "types": {name: kind for name, kind in table.attribute_types.items() if name not in names} or None,
        "read_units": table.throughput.read if is_provisioned else None,
        "write_units": table.throughput.write if is_provisioned else None,
        "time_to_live": table.ttl_attribute if table.ttl_attribute in names else None,
        "infrequent_access": table.table_class == "STANDARD_INFREQUENT_ACCESS" or None,
        "indexes": {name: _index(table, each) for name, each in indexes_of(table).items()} or None,
    }


def _index(table: Table, index: Index) -> _Section:
    is_local = index in table.local_indexes
    has_units = table.billing == "PROVISIONED" and not is_local
    return {
        "local": is_local or None,
        "partition_key": None if is_local else _one_or_list(index.keys.hash),
        "sort_key": _one_or_list(index.keys.range),
        "projection": list(index.non_key_attributes) if index.projection == "INCLUDE" else index.projection,
        "read_units": index.throughput.read or None if has_units else None,
        "write_units": index.throughput.write or None if has_units else None,
    }


def _one_or_list(names: Sequence[str]) -> str | list[str] | None:
    return names[0] if len(names) == 1 else list(names) or None


def _patterns(
    table: Table, shapes: dict[str, list[set[str]]], known: dict[str, set[str]]
) -> Iterator[tuple[str, _Section]]:
    """Yield the starter patterns. By entity, `shapes` has each item's attribute names, and `known` all of them."""
    for name in shapes:
        yield f"get {name}", {"read": name, "given": _one_or_list(table.keys.attributes), "per_second": 1}
        yield f"put {name}", {"put": name, "per_second": 1}
    if table.keys.range:
        yield f"query {table.name}", {"read": table.name, "given": table.keys.hash[0], "per_second": 1}
    for index in indexes_of(table).values():
        index_keys = set(index.keys.attributes)
        held = [name for name, items in shapes.items() if any(index_keys <= item for item in items)]
        if not held:  # no entity has items in the index
            continue
        keyed = [each for name in held for each in shapes[name] if each.issuperset(index.keys.hash)]
        optional = [name for name in index.keys.range if not all(name in each for each in keyed)]
        projected = projected_names(table, index)  # None if the index has all attributes
        pattern = {
            "read": _one_or_list(held),
            "index": index.name,
            "given": _one_or_list(index.keys.hash),
            "order_by": next(iter(optional), None),  # so that it asks only for the items in the index
            "attributes": projected and sorted(projected & set().union(*(known[name] for name in held))),
            "per_second": 1,
        }
        yield f"query {table.name}/{index.name}", pattern


def _generated(table: Table) -> _Section:
    """Return an entity with only the keys. No rule makes unique binary values, so such keys get a few items."""
    keys = table.keys.attributes
    attributes: dict[str, Any] = {}
    for name in dict.fromkeys((*keys, *table.attribute_types)):
        kind = table.attribute_types[name]
        word = template_literal(re.sub(r"\s", "", name)[:20])
        format_ = f"{word}-{{n:05}}" if kind == "S" else None
        if kind == "B":
            attributes[name] = {"choices": list(map(_binary, range(10)))}
        elif name == keys[-1]:
            attributes[name] = {"unique": format_ or True}
        else:
            attributes[name] = {"distinct": GENERATED_COUNT // 10, "format": format_}
    if table.ttl_attribute:
        attributes.setdefault(table.ttl_attribute, {"time": "epoch"})
    if table.attribute_types[keys[-1]] != "B":
        return {"count": GENERATED_COUNT, "attributes": attributes}
    del attributes[keys[-1]]
    items = [{keys[-1]: _binary(number)} for number in range(10)]
    return {"items": items, "attributes": attributes or None}


def _binary(number: int) -> dict[str, str]:
    return {"$B": b64encode(bytes([number])).decode()}
