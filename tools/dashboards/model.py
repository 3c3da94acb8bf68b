"""What Trizone's dashboards show, as data: rows of panels with their PromQL.

Grafana replaces `$table`, `$partition`, `$region` and `$node` by the user's selection, and `$__rate_interval` by a
suitable interval. Series with colons in their names are recorded by deploy/prometheus/trizone.rules.yml.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

GREEN, ORANGE, RED, BLUE, GRAY = "green", "orange", "red", "blue", "gray"
UNKNOWN = -1
"""The value of a `Stat` whose source does not answer."""


@dataclass(frozen=True)
class Query:
    """One expression; `legend` names its series."""

    expression: str
    legend: str


@dataclass(frozen=True)
class Panel:
    """A chart over time. `unit` is a Grafana unit name, and `link` is where a click on a series leads."""

    title: str
    description: str
    queries: tuple[Query, ...]
    unit: str = "short"
    width: int = 8
    may_be_negative: bool = False
    link: str = ""


@dataclass(frozen=True)
class Stat(Panel):
    """A tile with the current value of each series.

    Each of `colors` applies from its value up, and `texts` replace values. A series whose name matches `green_if` is
    green at any value. `is_list` gives each series a line of its own, for many or long names.
    """

    colors: Mapping[float, str] = field(default_factory=lambda: {0: BLUE})
    texts: Mapping[int, str] = field(default_factory=dict)
    green_if: str = ""
    is_list: bool = False


@dataclass(frozen=True)
class Board:
    """A dashboard. `variables` maps names to the label_values(…) that they are chosen from."""

    uid: str
    title: str
    description: str
    rows: tuple[tuple[str, tuple[Panel, ...]], ...]
    variables: dict[str, str] = field(default_factory=dict)


def located(expression: str, selector: str = "") -> str:
    """Add the region, zone and name of the process to each series, and keep the processes that `selector` matches."""
    return f"(({expression}) * on (instance) group_left (region, zone, name) instance:trizone:name{selector})"


def by_process(expression: str, detail: str = "", selector: str = "") -> Query:
    """A query whose series are named after their processes."""
    return Query(located(expression, selector), ("{{region}} {{name}} " + detail).strip())


def by_region(metric: str, detail: str = "") -> Query:
    """A query of what the leader of each region's auto-admin reports."""
    leader = "on (instance) group_left (region) instance:trizone_autoadmin_leader:info"
    return Query(f"max without (job, instance) ({metric} * {leader})", ("{{region}} " + detail).strip())


def or_unknown(expression: str, legend: str = "{{region}}") -> tuple[Query]:
    """The query of a `Stat`, in which a region without a result is unknown instead of absent."""
    return (Query(f"({expression}) or on (region) {UNKNOWN} * region:trizone:info", legend),)
