"""The look of the charts that show the last five minutes."""

from collections.abc import Sequence
from typing import Final

from trizone.console.model.actions import Json

INDIGO, RED, GREY, AMBER = "#6366f1", "#ef4444", "#7d869c", "#d98a0b"  # readable on both themes
_FONT: Final = "Inter, Roboto, system-ui, sans-serif"
"""As in console.css. ECharts measures its labels, so they cannot inherit it."""


def time_chart(series: Sequence[Json], colours: Sequence[str] = (INDIGO, RED, GREY, AMBER)) -> Json:
    """Return ECharts' options for lines whose x runs from -300 to 0 seconds. They must hold no text of users."""
    axis = {"axisLabel": {"color": GREY}, "splitLine": {"lineStyle": {"color": "#8882"}}}
    axis_lines = {"axisLine": {"show": False, "onZero": False}, "axisTick": {"show": False}}
    seconds = {"min": -300, "max": 0, "interval": 60, "axisLabel": {"color": GREY, "formatter": "{value} s"}}
    return {
        "animation": False,
        "color": list(colours),
        "textStyle": {"fontFamily": _FONT},
        "grid": {"left": 56, "right": 24, "top": 36, "bottom": 32},
        "legend": {"top": 0, "icon": "circle", "itemWidth": 10, "type": "scroll", "textStyle": {"color": GREY}},
        "tooltip": {"trigger": "axis"},
        "xAxis": {"type": "value", **axis, **axis_lines, **seconds},
        "yAxis": {"type": "value", **axis, **axis_lines},
        "series": [{"type": "line", "showSymbol": False} | each for each in series],
    }
