"""Draws the chart of a scenario's report as SVG: faults, events, rate, latency and errors on one time axis."""

import math
from collections.abc import Iterator, Sequence
from html import escape
from typing import NamedTuple

from trizone.scenario.chronicle import Chronicle, FaultSpan, RunEvent
from trizone.toolkit.terminal.text import printable

# Horizontal positions, in pixels: the width of the picture, and the two ends of the time axis.
WIDTH = 960
LEFT = 104
RIGHT = 940
# Heights, in pixels: a row ("lane") of faults, a row of events, a bar chart ("panel"), and the gap above a panel.
LANE = 28
EVENT_LANE = 18
PANEL = 96
GAP = 42
LABEL_MAX = 70
"""The most characters in a fault's label."""
LANES_MAX = 12
CHARACTER = 7
"""The approximate width of one character, in pixels."""
_PURPLE = "#7b5ea7"
_BLUE = "#2b7bba"
_RED = "#c8372d"
_AMBER = "#d98a00"
_GREEN = "#1a7f37"
_GREY = "#4a5560"
_EVENTS = {
    "down": ("node down", _RED),
    "leader": ("leader change", _AMBER),
    "rebuild": ("rebuild", _BLUE),
    "recovery": ("recovery", _GREEN),
}


class _Bars(NamedTuple):
    """One series of a bar chart, with a value for each interval."""

    name: str
    colour: str
    values: list[float]


def chart(chronicle: Chronicle, seconds: float) -> str:
    """Return the SVG element for a run that lasted `seconds`."""
    intervals = chronicle.traffic.intervals
    step = chronicle.traffic.step_s
    seconds = max(seconds, step * len(intervals), step)
    scale = (RIGHT - LEFT) / seconds  # pixels per second
    labels = list(_place_labels(chronicle.faults, scale))
    kinds = [kind for kind in _EVENTS if any(each.kind == kind for each in chronicle.events)]
    fault_lanes = max((lane for lane, _, _ in labels), default=-1) + 1
    events_top = LANE * fault_lanes + 6
    top = events_top + EVENT_LANE * len(kinds)
    rate_base = top + GAP + PANEL
    latency_base = rate_base + GAP + PANEL
    bottom = latency_base + GAP + PANEL

    parts = []
    for span, (lane, label_left, label) in zip(chronicle.faults, labels, strict=True):
        left = LEFT + span.began * scale
        y = LANE * lane + 22
        width = max(2.0, (span.ended - span.began) * scale)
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
    for number in range(int(seconds / tick) + 1):
        at = number * tick
        x = LEFT + at * scale
        parts += [_box(x, bottom, 1, 5, "#888"), _text(x, bottom + 19, f"{at:g} s", "middle")]
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + 30}" font-family="sans-serif" '
        'font-size="12" role="img" aria-label="Rate, latency and errors over time, with faults and recoveries marked">'
        f"{_box(0, 0, WIDTH, bottom + 30, '#fff')}{''.join(parts)}</svg>"
    )


def _place_labels(spans: Sequence[FaultSpan], scale: float) -> Iterator[tuple[int, float, str]]:
    """Yield each fault's lane, and the x position and text of its label.

    A fault takes the first lane in which it overlaps no other. Those that fit in none share an extra lane, unlabelled.
    """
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
    """Yield the SVG for events of one kind: a row of dots at `y`, each with a line down to `bottom`."""
    name, colour = _EVENTS[events[0].kind]
    yield _text(LEFT - 8, y + 4, name, "end") + _box(LEFT, y, RIGHT - LEFT, 1, "#e6e8eb")
    for event in events:
        x = LEFT + event.at * scale
        title = escape(printable(event.text))
        yield _box(x - 0.5, y, 1, bottom - y, colour, 0.3)
        yield f'<circle cx="{x:.1f}" cy="{y:.1f}" r="5" fill="{colour}" stroke="#fff"><title>{title}</title></circle>'


def _panel(
    base: float, title: str, series: list[_Bars], width: float, *, is_logarithmic: bool = False
) -> Iterator[str]:
    """Yield the SVG of a bar chart whose baseline is at y = `base`, with `width` pixels for each interval."""
    highest = max([2.0, *(value for bars in series for value in bars.values)])
    decades = math.ceil(math.log10(highest))
    lines = [10.0**power for power in range(decades + 1)] if is_logarithmic else [0, _round_up(highest)]

    def height_of(value: float) -> float:
        """Return a bar's height in pixels. A logarithmic axis begins at 0.1, one decade below its first line."""
        return PANEL * ((math.log10(value) + 1) / (decades + 1) if is_logarithmic else value / lines[-1])

    yield f'<g font-weight="bold">{_text(LEFT, base - PANEL - 10, title)}</g>'
    for value in lines:
        y = base - height_of(value)
        yield _box(LEFT, y, RIGHT - LEFT, 1, "#e6e8eb") + _text(LEFT - 8, y + 4, f"{value:,.0f}", "end")
    for place, (name, colour, values) in enumerate(series, 1):
        if name:
            x = RIGHT - 72 * place
            y = base - PANEL - 10
            yield _box(x, y - 9, 10, 10, colour) + _text(x + 14, y, name)
        for number, value in enumerate(values):
            if value:
                height = max(1.0, height_of(value))
                yield _box(LEFT + number * width, base - height, 0.88 * width, height, colour)
    yield _box(LEFT, base, RIGHT - LEFT, 1, "#888")


def _round_up(value: float) -> float:
    """Round up to 1, 2 or 5 times a power of ten."""
    unit = 10.0 ** math.floor(math.log10(value))
    return next(factor * unit for factor in (1, 2, 5, 10) if factor * unit >= value)


def _box(x: float, y: float, width: float, height: float, colour: str, opacity: float = 1) -> str:
    return (
        f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:.1f}" fill="{colour}" opacity="{opacity}"/>'
    )


def _text(x: float, y: float, text: str, anchor: str = "start") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" fill="#222">{escape(text)}</text>'
