"""Turns a board into Grafana's JSON."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from tools.dashboards.health import DOWN, FAULTS, after_first_scrapes
from tools.dashboards.model import GRAY, GREEN, ORANGE, RED, UNKNOWN, Board, Panel, Query, Stat

type Json = dict[str, Any]

COLUMNS = 24
CHART_HEIGHT, STAT_HEIGHT = 7, 4
LIST_HEIGHT = 5
LIST_TEXT_PIXELS = 14
SOURCE = {"type": "prometheus", "uid": "${datasource}"}
SOURCE_VARIABLE = {
    "type": "datasource",
    "name": "datasource",
    "label": "Data source",
    "query": "prometheus",
    "refresh": 1,
    "current": {"text": "Prometheus", "value": "prometheus"},
}
"""Its query is a type of data source. Grafana chooses another one if none has the uid in `current`."""
SCRAPE_INTERVAL = "5s"
_SHARED_CROSSHAIR = 1
_ON_TIME_RANGE_CHANGE = 2


def render(board: Board) -> str:
    """The dashboard's JSON."""
    marks = [
        _marks("Down", after_first_scrapes(DOWN), "region,name", RED),
        _marks("Injected fault", FAULTS, "region,kind,target", ORANGE),
    ]
    dashboard = {
        "schemaVersion": 36,
        "uid": board.uid,
        "title": board.title,
        "description": board.description,
        "tags": ["trizone"],
        "refresh": SCRAPE_INTERVAL,
        "time": {"from": "now-15m", "to": "now"},
        "timezone": "browser",
        "graphTooltip": _SHARED_CROSSHAIR,
        "links": [
            {"type": "dashboards", "title": "Trizone", "tags": ["trizone"], "keepTime": True, "includeVars": True}
        ],
        "annotations": {"list": marks},
        "templating": {"list": [SOURCE_VARIABLE, *(_variable(*each) for each in board.variables.items())]},
        "panels": [panel | {"id": number} for number, panel in enumerate(_laid_out(board), 1)],
    }
    return json.dumps(dashboard, sort_keys=True, indent=2) + "\n"


def _marks(title: str, expression: str, labels: str, color: str) -> Json:
    """Shade the charts while a series exists. Labels become tags, because Grafana reads a mark's text as HTML."""
    return {
        "name": title,
        "titleFormat": title,
        "datasource": SOURCE,
        "enable": True,
        "expr": expression,
        "step": SCRAPE_INTERVAL,  # the default of a minute would miss most faults
        "tagKeys": labels,
        "iconColor": color,
    }


def _variable(name: str, query: str) -> Json:
    return {
        "type": "query",
        "name": name,
        "label": name.capitalize(),
        "datasource": SOURCE,
        "query": query,
        "refresh": _ON_TIME_RANGE_CHANGE,
        "multi": True,
        "includeAll": True,
        "allValue": ".*",
    }


def _laid_out(board: Board) -> Iterator[Json]:
    bottom = 0
    for title, panels in board.rows:
        position = {"x": 0, "y": bottom, "w": COLUMNS, "h": 1}
        yield {"type": "row", "title": title, "collapsed": False, "panels": [], "gridPos": position}
        left, top = 0, bottom + 1
        for panel in panels:
            if left + panel.width > COLUMNS:
                left, top = 0, bottom
            height = _height(panel)
            content = _stat(panel) if isinstance(panel, Stat) else _chart(panel)
            yield content | {"gridPos": {"x": left, "y": top, "w": panel.width, "h": height}}
            left, bottom = left + panel.width, max(bottom, top + height)


def _height(panel: Panel) -> int:
    if isinstance(panel, Stat):
        return LIST_HEIGHT if panel.is_list else STAT_HEIGHT
    return CHART_HEIGHT


def _panel(panel: Panel, defaults: Json, overrides: list[Json]) -> Json:
    links = [{"title": "Details", "url": panel.link + "&${datasource:queryparam}"}] if panel.link else []
    return {
        "title": panel.title,
        "description": panel.description,
        "datasource": SOURCE,
        "fieldConfig": {"defaults": {"unit": panel.unit, "links": links, **defaults}, "overrides": overrides},
        "targets": [_target(number, query, isinstance(panel, Stat)) for number, query in enumerate(panel.queries)],
    }


def _target(number: int, query: Query, is_instant: bool) -> Json:
    """A tile needs an instant query: of a range, it would show the last value of a series that has ended."""
    return {
        "refId": chr(ord("A") + number),
        "expr": query.expression,
        "legendFormat": query.legend,
        "instant": is_instant,
        "range": not is_instant,
    }


def _chart(panel: Panel) -> Json:
    defaults: Json = {"custom": {"fillOpacity": 10}}
    if not panel.may_be_negative:
        defaults["min"] = 0
    return _panel(panel, defaults, []) | {"type": "timeseries"}


def _stat(panel: Stat) -> Json:
    texts = {str(value): {"text": text} for value, text in {UNKNOWN: "unknown", **panel.texts}.items()}
    defaults = {
        "color": {"mode": "thresholds"},
        "thresholds": _thresholds(panel.colors),
        "mappings": [{"type": "value", "options": texts}],
        "noValue": "unknown",
    }
    green = {
        "matcher": {"id": "byRegexp", "options": f"/{panel.green_if}/"},
        "properties": [{"id": "thresholds", "value": _thresholds({0: GREEN})}],
    }
    options: Json = {
        "colorMode": "background",
        "graphMode": "none",
        "textMode": "value_and_name",
        "reduceOptions": {"calcs": ["last"], "values": False},
    }
    if panel.is_list:  # side by side, Grafana would shrink long names until they fit
        options |= {"orientation": "horizontal", "text": {"titleSize": LIST_TEXT_PIXELS, "valueSize": LIST_TEXT_PIXELS}}
    return _panel(panel, defaults, [green] if panel.green_if else []) | {"type": "stat", "options": options}


def _thresholds(colors: Mapping[float, str]) -> Json:
    """The first step is also the colour of a panel without data."""
    steps = [{"value": value, "color": color} for value, color in sorted(colors.items())]
    return {"mode": "absolute", "steps": [{"value": None, "color": GRAY}, *steps]}
