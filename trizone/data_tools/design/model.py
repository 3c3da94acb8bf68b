"""The types of a validated design file: tables, the entities (kinds of items) in them, and access patterns.

`file.reading` builds a `Design`, and `sample` generates items from the rules of its entities.
"""

from collections.abc import Iterable
from typing import Literal

import msgspec

from trizone.data_tools.design.costs import Prices
from trizone.data_tools.design.distributions import (
    Choices,
    ComputedShard,
    CreationTime,
    Distribution,
    Draw,
    Numbered,
    ValueTemplate,
)
from trizone.dynamo.table import Table
from trizone.dynamo.values import AttributeValue, Item, compare, equal

type Operator = Literal["=", "<", "<=", ">", ">=", "between", "begins_with"]
type Action = Literal["read", "put", "update", "delete"]
type KeyPath = tuple[str | int, ...]


class DesignError(ValueError):
    """A mistake in a design, as a sentence. `path` leads to its key in the file."""

    def __init__(self, sentence: str, path: KeyPath = ()) -> None:
        super().__init__(sentence)
        self.path = path


class Comparison(msgspec.Struct, frozen=True):
    """A condition on one attribute."""

    operator: Operator
    values: tuple[AttributeValue, ...]

    def holds(self, value: AttributeValue | None) -> bool:
        """Return whether a value meets the condition. None stands for a missing attribute."""
        first = self.values[0]
        if value is None:
            return False
        if self.operator == "=":
            return equal(value, first)
        if self.operator == "begins_with":
            return "S" in value and value["S"].startswith(first["S"])
        if (order := compare(value, first)) is None:
            return False
        if self.operator == "between":
            return order >= 0 and (compare(value, self.values[1]) or 0) <= 0
        return {"<": order < 0, "<=": order <= 0, ">": order > 0, ">=": order >= 0}[self.operator]


type Comparisons = dict[str, Comparison]


def equal_to(value: AttributeValue) -> Comparison:
    """Return the comparison `= value`."""
    return Comparison("=", (value,))


def all_hold(comparisons: Comparisons, values: Item) -> bool:
    """Return whether the values meet every comparison."""
    return all(comparison.holds(values.get(name)) for name, comparison in comparisons.items())


class AttributeRule(msgspec.Struct, frozen=True):
    """The rule that generates one attribute.

    An item has the attribute only if the comparisons in `when` hold. One that is not `stored` is only input for others.
    """

    distribution: Distribution
    when: Comparisons = {}
    stored: bool = True

    @property
    def inputs(self) -> list[str]:
        """The attributes that its value follows from."""
        return self.distribution.inputs if isinstance(self.distribution, ValueTemplate | ComputedShard) else []


class Entity(msgspec.Struct, frozen=True):
    """A kind of item. Each of its `attributes` comes after those that it depends on. `count` is for production."""

    name: str
    table: str
    count: int
    attributes: dict[str, AttributeRule] = {}
    items: tuple[Item, ...] = ()
    """The first items of the sample. Rules fill their gaps, and later items copy the attributes without a rule."""
    identity: tuple[str, ...] = ()
    """The attributes that identify an item: no two items agree in all of them."""

    @property
    def names(self) -> set[str]:
        """The names of all attributes that an item may have."""
        return {*self.attributes, *(name for item in self.items for name in item)}

    def distribution(self, name: str) -> Distribution | None:
        """Return the attribute's distribution, or None if only the given items have it."""
        rule = self.attributes.get(name)
        return rule.distribution if rule else None

    def kind(self, name: str) -> str | None:
        """Return the attribute's type, such as "S", in the first item that has it."""
        if value := next((item[name] for item in self.items if name in item), None):
            return next(iter(value))
        match distribution := self.distribution(name):
            case None:
                return None
            case ValueTemplate():
                return self.kind(distribution.inputs[0]) if distribution.is_copy else "S"
            case ComputedShard():
                return "N"
        example, _ = distribution.draw(Draw(number=1, quantile=0.0, size=1, count=1, written_s=None))
        return next(iter(example))

    def roots(self, *names: str) -> set[str]:
        """Return the attributes that these are made of and that depend on no others. Constants are left out."""
        found: set[str] = set()
        for name in names:
            match distribution := self.distribution(name):
                case ValueTemplate():
                    found |= self.roots(*distribution.inputs)
                case Choices(values=(_,)):
                    pass
                case _:
                    found.add(name)
        return found

    def is_unique(self, *names: str) -> bool:
        """Return whether no two items agree in all of these attributes."""
        if self.identity and self.roots(*self.identity) <= self.roots(*names):
            return True
        # Without a number of `distinct` values, `Numbered` gives each item its own.
        return any(isinstance(each, Numbered) and not each.distinct for each in self._root_distributions(names))

    def is_timed(self, *names: str) -> bool:
        """Return whether one of these attributes changes as time passes."""
        return any(isinstance(each, CreationTime) for each in self._root_distributions(names))

    def depends_on(self, name: str, changed: str) -> bool:
        """Return whether a change of the attribute `changed` may change `name`."""
        inputs = self.attributes[name].inputs if name in self.attributes else ()
        return name == changed or any(self.depends_on(each, changed) for each in inputs)

    def implies(self, present: Iterable[str], name: str, comparison: Comparison) -> bool:
        """Return whether one of the `present` attributes exists only when `name` meets the comparison."""
        rules = (self.attributes[each] for each in present if each in self.attributes)
        return any(rule.when.get(name) == comparison or self.implies(rule.inputs, name, comparison) for rule in rules)

    def _root_distributions(self, names: tuple[str, ...]) -> list[Distribution | None]:
        return [self.distribution(root) for root in self.roots(*names)]


class AccessPattern(msgspec.Struct, frozen=True):
    """A read or write that the application makes. docs/using/design-file.md describes the members."""

    name: str
    action: Action
    entities: tuple[Entity, ...]
    per_second: float = 1.0
    given: tuple[str, ...] = ()
    """The attributes whose values the caller supplies."""
    range: str = ""
    """The attribute for which the caller supplies a range."""
    where: Comparisons = {}
    order_by: str = ""
    descending: bool = False
    limit: int = 0
    attributes: tuple[str, ...] = ()
    consistent: bool = False
    transaction: bool = False
    index: str | None = None
    """The index that must serve the read: "" for the table itself, and None for whichever is best."""
    scan: bool = False
    """Whether a Scan is acceptable."""
    expect: int | None = None
    """How many sample items the read must return."""
    changes: dict[str, AttributeValue | None] = {}
    """The values that an update sets. None stands for any value but the current one."""
    append: str = ""

    @property
    def table(self) -> str:
        """The table of all its entities."""
        return self.entities[0].table


class Design(msgspec.Struct, frozen=True):
    """A whole design file. `utilization` is the average load as a share of the patterns' rates."""

    tables: dict[str, Table]
    entities: dict[str, Entity]
    patterns: tuple[AccessPattern, ...]
    prices: Prices = Prices()
    utilization: float = 1.0

    def writes_of(self, entity: Entity, action: Action) -> list[AccessPattern]:
        """Return the patterns that put, update or delete the entity's items."""
        return [each for each in self.patterns if each.action == action and each.entities[0] is entity]
