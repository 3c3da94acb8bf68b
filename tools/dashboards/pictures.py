"""Draws every dashboard from a running Prometheus, without Grafana, and says so in the picture. Needs matplotlib.

python -m tools.dashboards.pictures http://127.0.0.1:9090 docs/images --minutes 5
"""

import argparse
import json
import time
from pathlib import Path
from typing import Any

from tools.dashboards.__main__ import FOLDER
from tools.dashboards.grafana import COLUMNS, Json
from tools.dashboards.viewer import DashboardViewer, Tile

NOTICE = "drawn by matplotlib from the dashboard's queries, not by Grafana"
LEGEND_MAX = 8
TITLE_HEIGHT = 2


def draw(board: Json, viewer: DashboardViewer) -> Any:
    """A figure with the panels of a dashboard in their places."""
    from matplotlib.figure import Figure

    height = TITLE_HEIGHT + max(each["gridPos"]["y"] + each["gridPos"]["h"] for each in board["panels"])
    figure = Figure(figsize=(16, 0.3 * height))
    figure.suptitle(f"{board['title']} ({NOTICE})", y=1 - 0.5 / height, fontsize=14)
    marks = {
        (at, source["iconColor"])
        for source in board["annotations"]["list"]
        for series in viewer.series(source)
        for at in series.points
    }
    for panel in board["panels"]:
        x, y, w, h = (panel["gridPos"][key] for key in "xywh")
        left, bottom = (x + 0.7) / COLUMNS, 1 - (TITLE_HEIGHT + y + h - 0.8) / height
        if panel["type"] == "row":
            figure.text(0.01, bottom, panel["title"], weight="bold", fontsize=12, va="top")
            continue
        axes = figure.add_axes((left, bottom, (w - 0.9) / COLUMNS, (h - 1.7) / height))
        axes.set_title(panel["title"], fontsize=10)
        if panel["type"] == "stat":
            _draw_tiles(axes, viewer.tiles(panel), panel["fieldConfig"]["defaults"]["unit"])
        else:
            _draw_chart(axes, panel, viewer, marks)
    return figure


def _draw_tiles(axes: Any, tiles: dict[str, Tile], unit: str) -> None:
    axes.set(xlim=(0, len(tiles)), ylim=(0, 1))
    axes.axis("off")
    for left, (name, tile) in enumerate(sorted(tiles.items())):
        axes.axvspan(left, left + 0.99, color=f"tab:{tile.color}", linewidth=0)
        axes.text(left + 0.5, 0.72, name, color="white", ha="center", fontsize=8, parse_math=False)
        axes.text(left + 0.5, 0.15, _formatted(tile.value, unit), color="white", ha="center", fontsize=20)


def _formatted(value: float | str, unit: str) -> str:
    if isinstance(value, str):
        return value
    return {"percentunit": f"{100 * value:.3g}%", "decbytes": f"{value / 1e9:.1f} GB"}.get(unit, f"{value:g}")


def _draw_chart(axes: Any, panel: Json, viewer: DashboardViewer, marks: set[tuple[float, str]]) -> None:
    found = [each for target in panel["targets"] for each in viewer.series(target)]
    for series in found:
        axes.plot([at - viewer.end for at in series.points], series.points.values(), label=series.name, linewidth=1)
    for color in sorted({color for _, color in marks}):
        spans = [(at - viewer.end, viewer.step_s) for at, its_color in marks if its_color == color]
        axes.broken_barh(spans, (0, 1), transform=axes.get_xaxis_transform(), color=color, alpha=0.08, linewidth=0)
    axes.set_xlim(-viewer.seconds, 0)
    axes.set_ylim(bottom=panel["fieldConfig"]["defaults"].get("min"))
    axes.xaxis.set_major_formatter("{x:g} s")
    axes.tick_params(labelsize=7)
    if 0 < len(found) <= LEGEND_MAX:
        axes.legend(fontsize=7, loc="upper left")


def main() -> None:
    """Draw all dashboards."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("prometheus")
    parser.add_argument("folder", type=Path)
    parser.add_argument("--minutes", type=float, default=5.0)
    parser.add_argument("--step", type=int, default=5, help="the scrape interval in seconds")
    arguments = parser.parse_args()
    arguments.folder.mkdir(parents=True, exist_ok=True)
    viewer = DashboardViewer(arguments.prometheus, time.time(), 60 * arguments.minutes, arguments.step)
    for path in FOLDER.glob("*.json"):
        draw(json.loads(path.read_text()), viewer).savefig(arguments.folder / f"{path.stem}.png", dpi=70)


if __name__ == "__main__":
    main()
