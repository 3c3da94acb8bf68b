"""Draws a run as SVG: faults and the cluster's events, then rate, latency and errors on the same time axis."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from html import escape
from typing import NamedTuple

from trizone.scenario.chronicle import Chronicle, FaultSpan, RunEvent
from trizone.toolkit.terminal.text import printable

WIDTH, LEFT, RIGHT = 960, 104, 940
LANE, EVENT_LANE, PANEL, GAP = 28, 18, 96, 42
LABEL_MAX, LANES_MAX = 70, 12
CHARACTER = 7
"""About the width of one."""
_PURPLE, _BLUE, _RED, _AMBER, _GREEN, _GREY = "#7b5ea7", "#2b7bba", "#c8372d", "#d98a00", "#1a7f37", "#4a5560"
_EVENTS = {
    "down": ("node down", _RED),
    "leader": ("leader change", _AMBER),
    "rebuild": ("rebuild", _BLUE),
    "recovery": ("recovery", _GREEN),
}


class _Bars(NamedTuple):
    name: str
    colour: str
    values: list[float]


def chart(chronicle: Chronicle, seconds: float) -> str:
    """The picture of a run of this length, as an SVG element."""
    intervals, step = chronicle.traffic.intervals, chronicle.traffic.step_s
    seconds = max(seconds, step * len(intervals), step)
    scale = (RIGHT - LEFT) / seconds
    labels = list(_place_labels(chronicle.faults, scale))
    kinds = [kind for kind in _EVENTS if any(each.kind == kind for each in chronicle.events)]
    events_top = LANE * (max((lane for lane, _, _ in labels), default=-1) + 1) + 6
    top = events_top + EVENT_LANE * len(kinds)
    rate_base, latency_base, bottom = (top + number * (PANEL + GAP) for number in (1, 2, 3))
    parts = []
    for span, (lane, label_left, label) in zip(chronicle.faults, labels, strict=True):
        left, y, width = LEFT + span.began * scale, LANE * lane + 22, max(2.0, (span.ended - span.began) * scale)
        parts += [_box(left, y, width, bottom - y, _PURPLE, 0.1), _box(left, y, width, 5, _PURPLE)]
        parts.append(_text(label_left, y - 5, label))
    for number, kind in enumerate(kinds, 1):
        events = [each for each in chronicle.events if each.kind == kind]
        parts += _event_lane(events, events_top + number * EVENT_LANE - 4, bottom, scale)
    rate = [_Bars("", _BLUE, [(each.requests - each.errors) / step for each in intervals])]
    latency = [
        _Bars("longest", "#b4bdc6", [each.latency_ms(1) or 0 for each in intervals]),
        _Bars("median", _GREY, [each.latency_ms(0.5) or 0 for each in intervals]),
    ]
    errors = [
        _Bars("retries", "#f0cf94", [each.retries / step for each in intervals]),
        _Bars("errors", _RED, [each.errors / step for each in intervals]),
    ]
    parts += _panel(rate_base, "Requests served per second", rate, step * scale)
    parts += _panel(latency_base, "Latency with retries, in ms", latency, step * scale, is_logarithmic=True)
    parts += _panel(bottom, "Errors and retries per second", errors, step * scale)
    tick = _round_up(seconds / 12)
    for at in (number * tick for number in range(int(seconds / tick) + 1)):
        x = LEFT + at * scale
        parts += [_box(x, bottom, 1, 5, "#888"), _text(x, bottom + 19, f"{at:g} s", "middle")]
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + 30}" font-family="sans-serif" '
        'font-size="12" role="img" aria-label="Rate, latency and errors over time, with faults and recoveries marked">'
        f"{_box(0, 0, WIDTH, bottom + 30, '#fff')}{''.join(parts)}</svg>"
    )


def _place_labels(spans: Sequence[FaultSpan], scale: float) -> Iterator[tuple[int, float, str]]:
    """Each fault's lane, and the place and text of its label. Faults without room share a lane, and have no label."""
    ends = [0.0] * LANES_MAX
    for span in spans:
        label = printable(span.label)
        label = label if len(label) <= LABEL_MAX else label[: LABEL_MAX - 1] + "…"
        left = min(LEFT + span.began * scale, WIDTH - CHARACTER * len(label))
        lane = next((number for number, end in enumerate(ends) if end < left), None)
        if lane is None:
            yield LANES_MAX, left, ""
        else:
            ends[lane] = max(left + CHARACTER * len(label), LEFT + span.ended * scale) + CHARACTER
            yield lane, left, label


def _event_lane(events: Sequence[RunEvent], y: float, bottom: float, scale: float) -> Iterator[str]:
    name, colour = _EVENTS[events[0].kind]
    yield _text(LEFT - 8, y + 4, name, "end") + _box(LEFT, y, RIGHT - LEFT, 1, "#e6e8eb")
    for event in events:
        x, title = LEFT + event.at * scale, escape(printable(event.text))
        yield _box(x - 0.5, y, 1, bottom - y, colour, 0.3)
        yield f'<circle cx="{x:.1f}" cy="{y:.1f}" r="5" fill="{colour}" stroke="#fff"><title>{title}</title></circle>'


def _panel(
    base: float, title: str, series: list[_Bars], width: float, *, is_logarithmic: bool = False
) -> Iterator[str]:
    highest = max([2.0, *(value for bars in series for value in bars.values)])
    decades = math.ceil(math.log10(highest))
    lines = [10.0**power for power in range(decades + 1)] if is_logarithmic else [0, _round_up(highest)]

    def height_of(value: float) -> float:
        return PANEL * ((math.log10(value) + 1) / (decades + 1) if is_logarithmic else value / lines[-1])

    yield f'<g font-weight="bold">{_text(LEFT, base - PANEL - 10, title)}</g>'
    for value in lines:
        y = base - height_of(value)
        yield _box(LEFT, y, RIGHT - LEFT, 1, "#e6e8eb") + _text(LEFT - 8, y + 4, f"{value:,.0f}", "end")
    for place, (name, colour, values) in enumerate(series, 1):
        if name:
            x, y = RIGHT - 72 * place, base - PANEL - 10
            yield _box(x, y - 9, 10, 10, colour) + _text(x + 14, y, name)
        for number, value in enumerate(values):
            if value:
                height = max(1.0, height_of(value))
                yield _box(LEFT + number * width, base - height, 0.88 * width, height, colour)
    yield _box(LEFT, base, RIGHT - LEFT, 1, "#888")


def _round_up(value: float) -> float:
    """The next of 1, 2, 5, 10, 20 and so on, in any decade."""
    unit = 10.0 ** math.floor(math.log10(value))
    return next(factor * unit for factor in (1, 2, 5, 10) if factor * unit >= value)


def _box(x: float, y: float, width: float, height: float, colour: str, opacity: float = 1) -> str:
    return (
        f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:.1f}" fill="{colour}" opacity="{opacity}"/>'
    )


def _text(x: float, y: float, text: str, anchor: str = "start") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" fill="#222">{escape(text)}</text>'
