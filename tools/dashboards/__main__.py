"""Writes deploy/grafana/dashboards/*.json. Run it as `python -m tools.dashboards` after a change beside this file."""

from pathlib import Path

from tools.dashboards.control import CONTROL, REGIONS
from tools.dashboards.grafana import render
from tools.dashboards.nodes import NODE
from tools.dashboards.overview import OVERVIEW
from tools.dashboards.tables import PARTITION, TABLE

FOLDER = Path(__file__).resolve().parents[2] / "deploy" / "grafana" / "dashboards"
BOARDS = (OVERVIEW, TABLE, PARTITION, NODE, REGIONS, CONTROL)


def main() -> None:
    """Write all dashboards."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    for board in BOARDS:
        (FOLDER / f"{board.uid}.json").write_text(render(board))


if __name__ == "__main__":
    main()
