"""Evaluates a dashboard's JSON on Prometheus by Grafana's rules, for tests and pictures where there is no Grafana."""

import json
import re
import urllib.parse
import urllib.request
from dataclasses import dataclass
from typing import NamedTuple

from tools.dashboards.grafana import Json


class PanelSeries(NamedTuple):
    """A series with its legend, and its values by Unix time."""

    name: str
    labels: dict[str, str]
    points: dict[float, float]


class Tile(NamedTuple):
    """What a stat panel shows for one series."""

    value: float | str
    color: str


@dataclass(frozen=True)
class DashboardViewer:
    """Looks at the `seconds` before `end`, with "All" chosen in every variable."""

    prometheus: str
    end: float
    seconds: float = 900
    step_s: int = 1

    def series(self, target: Json) -> list[PanelSeries]:
        """Run the query of a panel or of an annotation."""
        expression = target["expr"].replace("$__rate_interval", f"{max(8, 4 * self.step_s)}s")
        expression = re.sub(r"\$[a-z]+", ".*", expression)
        start = self.end if target.get("instant") else self.end - self.seconds
        query = urllib.parse.urlencode({"query": expression, "start": start, "end": self.end, "step": self.step_s})
        with urllib.request.urlopen(f"{self.prometheus}/api/v1/query_range?{query}", timeout=30) as answer:
            return [_series(target.get("legendFormat", ""), each) for each in json.load(answer)["data"]["result"]]

    def tiles(self, panel: Json) -> dict[str, Tile]:
        """The tiles of a stat panel, by name."""
        defaults = panel["fieldConfig"]["defaults"]
        found = [each for target in panel["targets"] for each in self.series(target)]
        tiles = {each.name: _tile(panel["fieldConfig"], each) for each in found}
        if len(tiles) < len(found):
            raise ValueError(f"Two tiles of {panel['title']} have the same name.")
        return tiles or {"": Tile(defaults["noValue"], defaults["thresholds"]["steps"][0]["color"])}


def _series(legend: str, result: Json) -> PanelSeries:
    labels = result["metric"]
    name = re.sub(r"{{(\w+)}}", lambda match: labels.get(match[1], ""), legend)
    return PanelSeries(" ".join(name.split()), labels, {at: float(value) for at, value in result["values"]})


def _tile(config: Json, series: PanelSeries) -> Tile:
    settings = dict(config["defaults"])
    for override in config["overrides"]:
        if re.search(override["matcher"]["options"].strip("/"), series.name):
            settings |= {each["id"]: each["value"] for each in override["properties"]}
    value = series.points[max(series.points)]
    reached = [step for step in settings["thresholds"]["steps"] if step["value"] is None or value >= step["value"]]
    texts = {float(key): each["text"] for mapping in settings["mappings"] for key, each in mapping["options"].items()}
    return Tile(texts.get(value, value), reached[-1]["color"])
