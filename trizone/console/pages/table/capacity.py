"""A table's used and throttled capacity, and its hot keys."""

from __future__ import annotations

from nicegui import ui

from trizone.cluster.monitoring.hot_keys import HotKeys
from trizone.console.model.table_view import capacity_chart, capacity_totals, hot_key_rows
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import REFRESH_S, TableHeader
from trizone.console.pages.widgets import Redrawn, box, card, choice_field, draw_tiles


async def capacity_tab(header: TableHeader) -> None:
    """Draw the tab."""

    def show(found: list[HotKeys]) -> None:
        for hot in (each for each in found if each.index == source.value):
            tiles.show(capacity_totals(hot))
            for way, chart in charts.items():
                if (options := capacity_chart(hot, header.table, way)) != chart.options:
                    chart.options.update(options)
            used.show(hot_key_rows(hot.partition_keys, hot.traffic_per_second))
            refused = hot.throttled_partition_keys
            throttled.show(hot_key_rows(refused, sum(each.per_second for each in refused)))

    name, charts = header.table.name, {}
    indexes = {each["IndexName"]: each["IndexName"] for each in header.table.global_indexes}
    with box("line") as choice:
        source = choice_field("Table or index", {"": name} | indexes, "")
    choice.visible = bool(indexes)
    tiles = Redrawn("tiles", draw_tiles)
    with box("halves"):
        for way in ("Read", "Write"):
            with card(f"{way} units a second"):
                charts[way] = ui.echart({}, renderer="svg")
    with box("halves"):
        with card("Hot keys"):
            used = CellGrid(("Partition key", "Partition", "Traffic/s", "Share"), "No recent requests.")
        with card("Throttled keys"):
            throttled = CellGrid(("Partition key", "Partition", "Events/s", "Share"), "Nothing was throttled lately.")
    CodePanel(header.session.options, expanded=False).show_command("table", "hot", "--", name)
    source.on_value_change(await header.frame.live(lambda: header.session.hot_keys(name), show, REFRESH_S))
