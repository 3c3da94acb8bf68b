"""The content of a table's Model tab: its entity types, and its items grouped by partition key.

An *entity type* is a kind of item, such as customer or order, which `EntityTypes` infers. A *collection* is the items
that share a partition key. Here it is a list of positions in `DataModel.items`, and `at` is one such position.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterator, Sequence
from heapq import nsmallest
from itertools import takewhile
from typing import Final, NamedTuple

from trizone.console.model.cells import Cells, GridCell, escape_invisible, lines
from trizone.console.model.cluster_view import COLOURS
from trizone.console.model.sampling import EntityTypes, values_of
from trizone.console.model.values import CELL_LENGTH_MAX, key_text, value_text
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.keys import encode_sort, kind_and_content
from trizone.dynamo.values import Item
from trizone.toolkit.terminal.text import counted

SAMPLE_ITEMS: Final = 1_000
ATTRIBUTES_MAX: Final = 30
EXAMPLES_MAX: Final = 5
"""Of each entity type in each item collection, unless a single collection is shown."""


class ItemPreview(NamedTuple):
    """An item, shortened for display.

    Its keys are exact, and other attributes are {type: display text}. `omitted` counts those that were left out.
    """

    item: Item
    omitted: int

    @classmethod
    def of(cls, keys: Collection[str], item: Item) -> ItemPreview:
        """Shorten an item, except for the attributes in `keys`."""
        # Prefer attributes with "type" in their name, which may tell the entity type.
        others = nsmallest(ATTRIBUTES_MAX, item.keys() - keys, key=lambda name: ("type" not in name.lower(), name))
        kept = {name[:CELL_LENGTH_MAX]: {next(iter(item[name])): value_text(item[name])} for name in others}
        kept |= {name: item[name] for name in keys}
        return cls(kept, len(item) - len(kept))


class DataModel:
    """The tab's rows, with the items grouped by the keys of the table or of its `index`.

    A click on a key sends the page "collection N" or "item N", where N is a position in `items`.
    """

    def __init__(
        self,
        previews: Sequence[ItemPreview],
        table: TableSpec,
        types: EntityTypes,
        index: str = "",
        *,
        is_one_collection: bool = False,
    ) -> None:
        self._keys = keys = (table.indexes[index] if index else table).keys
        self._table_key, self._all_keys = table.key(), table.attribute_types
        self._previews = sorted(
            previews, key=lambda each: [encode_sort(*kind_and_content(each.item[name])) for name in keys.attributes]
        )
        self.items = [each.item for each in self._previews]
        # The name of each item's entity type.
        self._names = list(map(types.name_of, self.items))
        self._colours = {name: at % COLOURS for at, name in enumerate(dict.fromkeys([*types.names, *self._names]))}
        collections: defaultdict[Hashable, list[int]] = defaultdict(list)
        for at, item in enumerate(self.items):
            collections[values_of(item, keys.hash)].append(at)
        self.collections = len(collections)
        limit = len(previews) if is_one_collection else EXAMPLES_MAX
        self.rows = [row for each in self._varied(collections.values()) for row in self._collection_rows(each, limit)]
        self.type_rows = list(map(self._type_row, sorted(set(self._names))))

    def _varied(self, collections: Collection[list[int]]) -> list[list[int]]:
        """Order the collections so that a thousand customers do not hide the products.

        Each combination of entity types takes turns, with three collections in a turn.
        """
        seen: Counter[frozenset[str]] = Counter()

        def turn(collection: list[int]) -> int:
            seen[kind := frozenset(self._names[at] for at in collection)] += 1
            return (seen[kind] - 1) // 3

        return sorted(collections, key=turn)

    def _collection_rows(self, collection: list[int], limit: int) -> Iterator[Cells]:
        """Yield a row for each item of the collection, up to `limit` of each entity type."""
        first, seen, shown = collection[0], Counter[str](), []
        for at in collection:
            seen[self._names[at]] += 1
            shown += [at] if seen[self._names[at]] <= limit else []
        count = (f"{len(shown)} of " if len(shown) < len(collection) else "") + counted(len(collection), "item")
        key = GridCell(self._key_text(first, self._keys.hash), "code", action=f"collection {first}")
        for at in shown:
            sort_key = GridCell(self._key_text(at, self._keys.range) or "Open", "code", action=f"item {at}")
            yield [
                lines(key, GridCell(count, "muted small"), style="key" if at == first else "key repeated"),
                lines(sort_key, self._chip(self._names[at]), style="key"),
                GridCell("", "attributes widest", parts=tuple(self._attributes(self._previews[at]))),
            ]

    def _attributes(self, preview: ItemPreview) -> Iterator[GridCell]:
        """Yield the item's own attributes, and then the keys that it has in the table or in other indexes."""
        for name, value in sorted(preview.item.items(), key=lambda each: each[0] in self._all_keys):
            if name not in self._keys.attributes:
                kind, content = kind_and_content(value)
                text = value_text(value) if name in self._table_key else content
                yield GridCell(text, f"code type-{kind}", label=escape_invisible(name))
        if preview.omitted:
            yield GridCell(f"and {preview.omitted:,} more", "muted")

    def _type_row(self, name: str) -> Cells:
        """Return the type, what its keys begin with, its attributes, and its number of items."""
        items = [item for item, each in zip(self.items, self._names, strict=True) if each == name]
        counts = Counter(each for item in items for each in item if each not in self._keys.attributes)
        names = [each + ("" if count == len(items) else "?") for each, count in counts.most_common(ATTRIBUTES_MAX)]
        patterns = (GridCell(f"{each}: {_pattern(items, each)}", "code") for each in self._keys.attributes)
        attributes = GridCell(escape_invisible(", ".join(names + ["…"] * (len(counts) > len(names)))))
        return [lines(self._chip(name)), lines(*patterns), lines(attributes, style="widest"), f"{len(items):,}"]

    def _key_text(self, at: int, names: Sequence[str]) -> str:
        return key_text({name: self.items[at][name] for name in names})

    def _chip(self, name: str) -> GridCell:
        return GridCell(name, f"chip colour-{self._colours[name]}")


def _pattern(items: Sequence[Item], name: str) -> str:
    """Return the only value of an attribute, or the beginning that its values share, such as `ORDER#…`."""
    first, *others = {value_text(each[name]) for each in items}
    shared = "".join(each[0] for each in takewhile(lambda each: len(set(each)) == 1, zip(first, *others, strict=False)))
    prefix = shared[: shared.rfind("#") + 1] or re.split(r"\d", shared)[0]  # ids and dates begin alike by chance
    return (prefix if "S" in items[0][name] else "") + "…" if others else first
