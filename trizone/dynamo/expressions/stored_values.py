"""Finds values in the stored JSON of many items at once, without decoding the others.

One call of msgspec takes all items apart, and each value stays *encoded*: a `Raw` view of its canonical JSON. Skipping
a value takes less than a third of the time of decoding it. A *column* has the value at one path for each item.
Even a value that is *opened* has no object for what lies deeper, so the garbage collector has little to visit.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import lru_cache
from typing import Any, NamedTuple, TypedDict

import msgspec
from msgspec import Raw

MISSING = Raw(b"null")
"""Stands in a column for a value that an item lacks, and decodes to None."""

TYPED_BYTES_MIN = 4 << 10
"""Less JSON gets no decoder for its names. Building one costs as much as it saves on 40 KB, so names must repeat."""
TYPED_NAMES_MAX = 32
"""Such a decoder compares every attribute's name with each of its own."""
TYPED_CHARACTERS_MAX = 1_024
"""Bounds the names that the cached decoders keep in memory."""

type EncodedMembers = dict[str, Raw]
type _Steps = tuple[str | int, ...]


class OpenedValue(TypedDict, total=False):
    """An attribute value in which the members of a map or list are still encoded.

    Their JSON is canonical, so two opened values are equal if the decoded ones are.
    """

    S: str
    N: str
    B: str
    BOOL: bool
    NULL: bool
    SS: list[str]
    NS: list[str]
    BS: list[str]
    M: dict[str, Raw]
    L: list[Raw]


open_value = msgspec.json.Decoder(OpenedValue).decode
dump_encoded = msgspec.json.Encoder().encode
"""Gives the bytes of `values.dump`, which cannot embed a `Raw`, if names are in order. msgspec's sort is quadratic."""

_open_column = msgspec.json.Decoder(list[OpenedValue | None]).decode
_all_attributes = msgspec.json.Decoder(list[dict[str, Raw]]).decode


def json_list(texts: Iterable[bytes | Raw]) -> bytes:
    """Return the JSON of a list with these elements."""
    return b"[%b]" % b",".join(texts)


class AttributePicker:
    """Picks the attributes with certain names from items."""

    def __init__(self, names: Collection[str]) -> None:
        self._names = dict.fromkeys(names).keys()
        spelled = "".join(names)
        # msgspec does not find the key of a TypedDict unless it is ASCII, or was encoded to UTF-8 before.
        self._is_typed = len(names) <= TYPED_NAMES_MAX and len(spelled) <= TYPED_CHARACTERS_MAX and spelled.isascii()

    def pick(self, bodies: Iterable[bytes | Raw]) -> list[EncodedMembers]:
        """Return the named attributes that each item has, in the order of their names."""
        text, names = json_list(bodies), self._names
        if len(text) >= TYPED_BYTES_MIN and self._is_typed:
            return _typed_decoder(frozenset(names))(text)
        return [{name: item[name] for name in sorted(names & item.keys())} for item in _all_attributes(text)]


@lru_cache(maxsize=256)
def _typed_decoder(names: frozenset[str]) -> Callable[[bytes], list[EncodedMembers]]:
    """Return a decoder of a list of items that makes no object for any other attribute."""
    named = TypedDict("named", dict.fromkeys(names, Raw), total=False)  # type: ignore[misc]
    decoder: msgspec.json.Decoder[Any] = msgspec.json.Decoder(list[named])
    return decoder.decode


class OpenedColumn(NamedTuple):
    """Values, with None for those that are missing, and the length of their JSON."""

    values: list[OpenedValue | None]
    json_bytes: int


class EncodedColumns:
    """The columns of some items, for the paths that begin with a picked attribute. It opens each value once."""

    def __init__(self, items: Sequence[EncodedMembers]) -> None:
        self._items = items
        self._opened: dict[_Steps, OpenedColumn] = {}

    def at(self, steps: _Steps) -> list[Raw]:
        """Return each item's value at a document path, or MISSING."""
        last = steps[-1]
        if len(steps) == 1:
            return [item.get(last, MISSING) for item in self._items]  # type: ignore[arg-type]
        containers = self.opened(steps[:-1]).values
        if isinstance(last, str):
            return [each["M"].get(last, MISSING) if each and "M" in each else MISSING for each in containers]
        return [each["L"][last] if each and last < len(each.get("L", ())) else MISSING for each in containers]

    def opened(self, steps: _Steps) -> OpenedColumn:
        """Return each item's value at a document path, opened."""
        if steps not in self._opened:
            text = json_list(self.at(steps))
            self._opened[steps] = OpenedColumn(_open_column(text), len(text))
        return self._opened[steps]
