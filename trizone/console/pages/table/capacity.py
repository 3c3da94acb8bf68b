"""Draws a table's Capacity tab: its limits, its used and throttled capacity, and its hot keys."""

from nicegui import ui

from trizone.cluster.monitoring.hot_keys import HotKeys
from trizone.console.model import cluster_forms, table_forms
from trizone.console.model.capacity_view import TableThrottling, capacity_chart, capacity_totals, hot_key_rows
from trizone.console.model.forms import ActionForm
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import REFRESH_S, TableHeader
from trizone.console.pages.widgets import ActionButton, Redrawn, box, card, choice_field, draw_tiles, show_state, text
from trizone.dynamo.throttling import DIRECTIONS


async def capacity_tab(header: TableHeader) -> None:
    """Draw the tab."""
    await _CapacityTab(header).follow()


class _CapacityTab:
    def __init__(self, header: TableHeader) -> None:
        self._header, self._name = header, header.table.name
        indexes = {each.name: each.name for each in header.table.global_indexes}
        with box("stack") as self._body:
            self._draw_switches()
            with box("line") as choice:
                self._source = choice_field("Table or index", {"": self._name} | indexes, "")
            self._tiles = Redrawn("tiles", draw_tiles)
            self._charts = {}
            with box("halves"):
                for way in DIRECTIONS:
                    with card(f"{way} units a second"):
                        self._charts[way] = ui.echart({}, renderer="svg")
            with box("halves"):
                with card("Hot keys"):
                    self._used = CellGrid(("Partition key", "Partition", "Traffic/s", "Share"), "No recent requests.")
                with card("Throttled keys"):
                    self._throttled = CellGrid(("Partition key", "Partition", "Events/s", "Share"), "")
            CodePanel(header.session.options, expanded=False).show_command("table", "hot", "--", self._name)
        choice.visible, self._body.visible = bool(indexes), False

    def _draw_switches(self) -> None:
        with card("Throttling"), box("line"):
            self._state, self._summary = text().props("role=status"), text(classes="muted")
            with box("line push"):
                self._cluster = ActionButton("", lambda: self._open(self._cluster_form()))
                ActionButton(
                    "Switch for this table",
                    lambda: self._open(cluster_forms.throttle_table(self._name, self._throttling.switch)),
                )
                self._header.form_button(table_forms.change_capacity)

    def _cluster_form(self) -> ActionForm:
        return cluster_forms.switch_throttling(self._throttling.policy.mode)

    def _open(self, form: ActionForm) -> None:
        FormDialog(self._header.session, form, self._refresh)

    async def follow(self) -> None:
        """Start to poll `_read`. The tab's body stays hidden until `_show` has the first result."""
        self._refresh = await self._header.frame.live(self._read, self._show, REFRESH_S)
        self._source.on_value_change(self._refresh)

    def _read(self) -> tuple[TableThrottling, list[HotKeys]]:
        """Return the throttling settings, and the traffic of the table (index "") and of each global index."""
        session = self._header.session
        return session.monitor.throttling(self._name), session.router.hot_keys(self._name)

    def _show(self, found: tuple[TableThrottling, list[HotKeys]]) -> None:
        self._throttling = throttling = found[0]
        self._body.visible = True
        show_state(self._state, "on" if throttling.is_on else "off")
        self._summary.text, self._cluster.text = throttling.summary, self._cluster_form().title
        self._throttled.set_empty(
            "Nothing was throttled lately." if throttling.is_on else "Throttling is off, so no limit refuses requests."
        )
        for hot in (each for each in found[1] if each.index == self._source.value):
            self._tiles.show(capacity_totals(hot))
            for way, chart in self._charts.items():
                if (options := capacity_chart(hot, throttling.limits(hot.index, way), way)) != chart.options:
                    chart.options.update(options)
            self._used.show(hot_key_rows(hot.partition_keys, hot.traffic_per_second))
            refused = hot.throttled_partition_keys
            self._throttled.show(hot_key_rows(refused, sum(each.per_second for each in refused)))
