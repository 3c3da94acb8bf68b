"""The rules by which a design generates the attribute values of its sample items.

`ValueTemplate` and `ComputedShard` derive a value from other attributes, with `of`. The others choose one with `draw`,
from the item's position in the sample. Nothing is random, so a design always gives the same items.
"""

from bisect import bisect
from datetime import UTC, datetime, timedelta
from math import exp, log
from typing import Final, Literal
from zlib import crc32

import msgspec

from trizone.dynamo.values import AttributeValue, Item

NOW: Final = datetime(2026, 10, 8, 12, tzinfo=UTC)
"""The time of every design, so that a file gives the same report on any day."""
DAY_S: Final = 86_400
type TimeUnit = Literal["month", "day", "hour", "minute", "second", "millisecond", "epoch"]
_UNITS: Final[dict[TimeUnit, tuple[int, float]]] = {
    "month": (7, 30 * DAY_S),
    "day": (10, DAY_S),
    "hour": (13, 3_600),
    "minute": (16, 60),
    "second": (19, 1),
    "millisecond": (23, 0.001),
    "epoch": (0, 1),
}
"""The characters of an ISO 8601 time that each unit keeps, and its seconds."""


class Draw(msgspec.Struct, frozen=True):
    """One item's place in a sample of `size` items, which stands for `count` items."""

    number: int
    quantile: float
    """From 0 to 1. A sample's quantiles are evenly spaced, so its shares are exact."""
    size: int
    count: int
    written_s: float | None
    """For a new item, the seconds after `NOW` at which it is written. None for an item that is already stored."""


class Field(msgspec.Struct, frozen=True):
    """`{name}` or `{name:08}` in a template."""

    name: str
    width: int = 0

    def text(self, value: AttributeValue) -> str:
        """Return the text that replaces the field, padded with zeros to its width."""
        ((_, content),) = value.items()
        text = str(content).lower() if isinstance(content, bool) else str(content)
        return text.rjust(self.width, "0")


class ValueTemplate(msgspec.Struct, frozen=True):
    """A string made of other attributes."""

    parts: tuple[str | Field, ...]

    @property
    def inputs(self) -> list[str]:
        """The attributes that it names."""
        return [part.name for part in self.parts if isinstance(part, Field)]

    @property
    def is_copy(self) -> bool:
        """Whether the template is a lone `{name}`, which keeps the attribute's type."""
        return len(self.parts) == 1 and isinstance(self.parts[0], Field) and not self.parts[0].width

    def of(self, values: Item) -> AttributeValue:
        """Return the template filled with these values. `values` must have all inputs."""
        if self.is_copy:
            return values[self.inputs[0]]
        return {"S": "".join(part if isinstance(part, str) else part.text(values[part.name]) for part in self.parts)}


class ComputedShard(msgspec.Struct, frozen=True):
    """A number below `shards` that follows from another attribute."""

    shards: int
    source: str

    @property
    def inputs(self) -> list[str]:
        """The attribute that it follows from."""
        return [self.source]

    def of(self, values: Item) -> AttributeValue:
        """Return the CRC-32 of the source's text, modulo `shards`."""
        text = Field(self.source).text(values[self.source])
        return {"N": str(crc32(text.encode()) % self.shards)}


class RandomShard(msgspec.Struct, frozen=True):
    """Any number below `shards`."""

    shards: int

    def draw(self, draw: Draw) -> tuple[AttributeValue, float]:
        """Return the value, and the share of all items that have it."""
        return {"N": str(int(draw.quantile * self.shards))}, 1 / self.shards


class Choices(msgspec.Struct, frozen=True):
    """Given values; a constant has one. `bounds` are their cumulative shares."""

    values: tuple[AttributeValue, ...]
    bounds: tuple[float, ...] = (1.0,)

    def draw(self, draw: Draw) -> tuple[AttributeValue, float]:
        """Return the value, and the share of all items that have it."""
        place = bisect(self.bounds, draw.quantile, hi=len(self.bounds) - 1)
        return self.values[place], self.bounds[place] - (self.bounds[place - 1] if place else 0)


class Numbered(msgspec.Struct, frozen=True):
    """Numbers from 1 in a `format` with the field `n`: a new one for each item, or one of `distinct`."""

    format: ValueTemplate
    distinct: int = 0
    skew: float = 0.0
    """The exponent of Zipf's law."""

    def draw(self, draw: Draw) -> tuple[AttributeValue, float]:
        """Return the value, and the share of all items that have it."""
        if not self.distinct:  # every item has its own number
            number = draw.number
            share = 1 / draw.count
        elif not self.skew:
            # A small sample takes the lowest numbers, so that its orders, say, refer to customers that it also has.
            number = int(draw.quantile * min(self.distinct, draw.size)) + 1
            share = 1 / self.distinct
        else:
            # Inverse transform sampling: the value n owns the area under the curve from n - 0.5 to n + 0.5.
            low = self._area(0.5)
            high = self._area(self.distinct + 0.5)
            number = min(self.distinct, max(1, round(self._place(low + draw.quantile * (high - low)))))
            share = (self._area(number + 0.5) - self._area(number - 0.5)) / (high - low)
        return self.format.of({"n": {"N": str(number)}}), share

    def _area(self, place: float) -> float:
        """Return the integral of x ** -skew at `place`, which approximates the sum over any number of values."""
        return log(place) if self.skew == 1 else float(place ** (1 - self.skew)) / (1 - self.skew)

    def _place(self, area: float) -> float:
        """Return the inverse of `_area`."""
        return exp(area) if self.skew == 1 else float((area * (1 - self.skew)) ** (1 / (1 - self.skew)))


class CreationTime(msgspec.Struct, frozen=True):
    """The time at which the item was written. Stored items are spread over the last `days`."""

    unit: TimeUnit
    days: float

    def draw(self, draw: Draw) -> tuple[AttributeValue, float]:
        """Return the value, and the share of all items that have it."""
        span_s = self.days * DAY_S
        length, unit_s = _UNITS[self.unit]
        age_s = (1 - draw.number / draw.size) * span_s
        time = NOW + timedelta(seconds=-age_s if draw.written_s is None else draw.written_s + draw.quantile)
        text = time.isoformat(timespec="milliseconds")[:length]
        value: AttributeValue = {"S": text} if length else {"N": str(int(time.timestamp()))}
        return value, min(1.0, unit_s / span_s)


class Filler(msgspec.Struct, frozen=True):
    """A string that only takes space."""

    size: int

    def draw(self, _: Draw) -> tuple[AttributeValue, float]:
        """Return the value, and a share of 1 because all items have it."""
        return {"S": "x" * self.size}, 1.0


type Distribution = ValueTemplate | ComputedShard | RandomShard | Choices | Numbered | CreationTime | Filler
