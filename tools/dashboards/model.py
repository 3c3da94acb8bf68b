"""What Trizone's dashboards show, as data: rows of panels with their PromQL.

Grafana replaces `$table`, `$index`, `$partition` and `$instance` by the user's selection, and `$__rate_interval` by a
suitable interval.
"""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Query:
    """One expression; `legend` names its series."""

    expression: str
    legend: str = ""


@dataclass(frozen=True)
class Panel:
    """One panel: a time series or, with `single`, the latest value of each series.

    `unit` is a Grafana unit name. Values from `good_below` up are red.
    """

    title: str
    description: str
    queries: tuple[Query, ...]
    unit: str = "short"
    single: bool = False
    good_below: float | None = None
    good_above: float | None = None
    width: int = 8
    may_be_negative: bool = False


@dataclass(frozen=True)
class Board:
    """A dashboard. `variables` maps names to the label_values(…) that they are chosen from."""

    uid: str
    title: str
    description: str
    rows: tuple[tuple[str, tuple[Panel, ...]], ...]
    variables: dict[str, str] = field(default_factory=dict)
