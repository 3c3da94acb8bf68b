"""Draws a run as SVG: the faults, then requests, errors, retries and waits on the same time axis."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from html import escape

from trizone.local.terminal import printable
from trizone.scenario.verdicts import ScenarioRun

WIDTH, LEFT, RIGHT = 960, 52, 936
LANE, PANEL, GAP = 28, 76, 38
BARS_MAX = 120
LABEL_MAX = 70
_FAULT_COLOUR = "#7b5ea7"


def chart(run: ScenarioRun) -> str:
    """The picture, as an SVG element."""
    seconds = max([run.ended, run.began + 0.1, *(each.ended for each in run.requests)]) - run.began
    step = _round_up(seconds / BARS_MAX)
    bars = int(seconds / step) + 1

    def x(moment: float) -> float:
        return LEFT + (moment - run.began) / (bars * step) * (RIGHT - LEFT)

    def by_bar(points: Iterable[tuple[float, float]]) -> list[list[float]]:
        found: list[list[float]] = [[] for _ in range(bars)]
        for moment, value in points:
            if 0 <= moment - run.began <= seconds:  # a call may begin while the program is being stopped
                found[int((moment - run.began) / step)].append(value)
        return found

    def counts(moments: Iterable[float]) -> list[float]:
        return [len(bar) for bar in by_bar((moment, 1) for moment in moments)]

    waits = by_bar((call[0].began, 1000 * (call[-1].ended - call[0].began)) for call in run.calls)
    panels = [
        (f"Requests per {step:g} s", "#2b7bba", counts(each.began for each in run.requests)),
        (f"Errors per {step:g} s", "#c8372d", counts(each.ended for each in run.requests if each.error)),
        (f"Retries per {step:g} s", "#d98a00", counts(each.began for each in run.requests if each.retry)),
        ("Longest call with its retries, in ms", "#4a5560", [max(bar, default=0) for bar in waits]),
    ]
    top = LANE * len(run.faults)
    bottom = top + len(panels) * (PANEL + GAP)
    parts = []
    for lane, span in enumerate(run.faults):
        left, y, label = x(span.began), LANE * lane + 22, printable(str(span.fault))
        width = max(2.0, x(span.ended) - left)
        label = label if len(label) <= LABEL_MAX else label[: LABEL_MAX - 1] + "…"
        parts += [_box(left, y, width, bottom - y, _FAULT_COLOUR, 0.12), _box(left, y, width, 5, _FAULT_COLOUR)]
        parts.append(_text(left, y - 5, label) if left + 7 * len(label) < WIDTH else _text(RIGHT, y - 5, label, "end"))
    for number, panel in enumerate(panels, 1):
        parts += _panel(top + number * (PANEL + GAP), *panel)
    tick = _round_up(seconds / 12)
    for at in (number * tick for number in range(int(seconds / tick) + 1)):
        parts += [
            _box(x(run.began + at), bottom, 1, 5, "#888"),
            _text(x(run.began + at), bottom + 19, f"{at:g} s", "middle"),
        ]
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + 30}" font-family="sans-serif" '
        'font-size="12" role="img" aria-label="Requests, errors and retries over time, with the faults marked">'
        f"{_box(0, 0, WIDTH, bottom + 30, '#fff')}{''.join(parts)}</svg>"
    )


def _panel(base: float, title: str, colour: str, values: list[float]) -> Iterator[str]:
    highest, width = _round_up(max(1, *values)), (RIGHT - LEFT) / len(values)
    yield f'<g font-weight="bold">{_text(LEFT, base - PANEL - 8, title)}</g>'
    for y, value in ((base, 0.0), (base - PANEL, highest)):
        yield _box(LEFT, y, RIGHT - LEFT, 1, "#ddd" if value else "#888") + _text(
            LEFT - 6, y + 4, f"{value:,.0f}", "end"
        )
    for number, value in enumerate(values):
        if value:
            height = max(1.0, value / highest * PANEL)
            yield _box(LEFT + number * width, base - height, width - 1, height, colour)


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
