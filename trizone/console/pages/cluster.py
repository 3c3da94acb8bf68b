"""The live map of zones, nodes and partitions.

`frame.live(read, show, seconds)` polls `read` and passes new results to `show`. A `ClusterPicture` is the cluster's
state at one moment, which the session's monitor caches. A *chip* is the small box for one replica on its node's card.
Events are pairs of Unix time and text.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from nicegui import ui

from trizone.cluster.monitoring.traffic import STEP_S
from trizone.console.model.cells import GridCell, rate_text, size_or_unknown, time_text
from trizone.console.model.cluster_forms import split_partition
from trizone.console.model.cluster_view import ClusterPicture, NodeSummary, ReplicaChip
from trizone.console.model.traffic_view import TrafficCharts
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.disks import disk_cards
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.widgets import (
    ActionButton,
    ProblemLine,
    Redrawn,
    box,
    card,
    draw_tiles,
    show_state,
    text,
    text_field,
)

CHECK_S: Final = 0.26
"""How often to ask for the picture: just over half the time for which it is cached, so every second one is new."""
FIGURES_S: Final = 2.0
"""How often the figures of a busy cluster are drawn. Nodes report their load no more often."""
AUDIT_S: Final = 5.0
LEGEND_TABLES_MAX: Final = 8


async def cluster_page(frame: PageFrame) -> None:
    """Draw the page."""
    page, monitor = _ClusterMap(frame), frame.session.monitor
    await frame.live(monitor.picture, page.show, CHECK_S)
    await frame.live(monitor.traffic, page.show_traffic, STEP_S)
    await frame.live(monitor.audit_events, page.show_audit, AUDIT_S)
    with page.body:
        await disk_cards(frame)


class _ClusterMap:
    def __init__(self, frame: PageFrame) -> None:
        self._session = frame.session
        self._cards: dict[str, _NodeCard] = {}
        self._layout: object = None
        self._drawn_at = 0.0
        self._cluster_events: list[tuple[float, str]] = []
        self._audit_events: list[tuple[float, str]] = []
        with box("line"):
            text("Cluster", tag="h1")
            self._health = text().props("role=status")
            self._hint = text(classes="muted small push")
        with box("stack") as self.body:
            self._tiles = Redrawn("tiles", draw_tiles)
            self._problem = ProblemLine()
            self._findings = Redrawn("stack", _draw_findings)
            self._zones = Redrawn("zones", self._draw_zones)
            self._legend = Redrawn("chips", _draw_legend)
            self._moves = Redrawn("moves", _draw_moves)
            self._code = CodePanel(frame.session.options, expanded=False)
            self._draw_charts()
            self._draw_lists()
        self.body.visible = False

    def _draw_charts(self) -> None:
        with box("halves charts"):
            with card("Latency in ms"):
                self._latency = ui.echart({}, renderer="svg")
            with card("Errors a second"):
                self._errors = ui.echart({}, renderer="svg")
        self._traffic_note = text(classes="muted small")

    def show_traffic(self, charts: TrafficCharts) -> None:
        self._traffic_note.text = charts.note
        for chart, options in ((self._latency, charts.latency), (self._errors, charts.errors)):
            if options != chart.options:
                chart.options.update(options)

    def _draw_lists(self) -> None:
        with box("halves"):
            with card("Events"):
                self._events = CellGrid(
                    ("Event", "Time"),
                    "Elections, failures and administrative changes appear here.",
                    page_rows=12,  # the elections after one failure and return take six rows or more
                    row_of=lambda event: [GridCell(event[1], "wrapped"), GridCell(time_text(event[0]), "muted")],
                )
            with card("In progress"):
                self._work = CellGrid(
                    ("Kind", "Subject", "Progress"), "No moves, splits, repairs or faults.", page_rows=6
                )
        with card("Partitions").classes("partitions"):
            with box("line"):
                self._filter = text_field("Filter by table or leader").on_value_change(self._show_partitions)
            self._partitions = CellGrid(
                ("Table", "Partition", "State", "Leader", "Followers"),
                "No partition matches.",
                figures=("Items", "Size", "Read units/s", "Write units/s", ""),
                page_rows=15,
                row_of=lambda each: self._picture.partition_row(each),
                on_pick=self._split,
            )
        with card("Routers and auto-admins"):
            self._services = CellGrid(("Role", "Address", "State"), "None answers.")

    def show(self, picture: ClusterPicture) -> None:
        """Draw the picture. Under load, one that differs only in its figures is drawn at most every `FIGURES_S`."""
        if picture.busy and picture.layout == self._layout and time.monotonic() - self._drawn_at < FIGURES_S:
            return
        self._picture, self._layout, self._drawn_at = picture, picture.layout, time.monotonic()
        self.body.visible, allowed = True, picture.faults is not None
        show_state(self._health, picture.health)
        self._hint.text = picture.hint
        self._findings.show(picture.findings)
        self._moves.show(picture.moves)
        self._tiles.show(picture.totals())
        self._zones.show({name: node.zone for name, node in picture.nodes.items()})
        for name, node in picture.nodes.items():
            self._cards[name].show(node, faults_allowed=allowed, is_killable=name not in picture.unkillable)
        chips = (chip for node in picture.nodes.values() for chip in node.chips if chip.table)
        self._legend.show(sorted({(chip.table.partition("/")[0], chip.colour) for chip in chips}))
        self._cluster_events = picture.events
        self._show_events()
        self._work.show(picture.work_rows())
        self._services.show(picture.service_rows())
        self._show_partitions()

    def show_audit(self, events: list[tuple[float, str]]) -> None:
        self._audit_events = events
        self._show_events()

    def _show_events(self) -> None:
        self._events.show(sorted([*self._cluster_events, *self._audit_events], key=lambda each: -each[0]))

    def _show_partitions(self) -> None:
        self._partitions.show(self._picture.partitions(self._filter.value.strip()))

    def _draw_zones(self, zones: dict[str, str]) -> None:
        self._cards = {}
        for zone in sorted(set(zones.values())):
            with box("zone stack"):
                text(f"Zone {zone}", tag="h2")
                self._cards |= {name: _NodeCard(name, self._inject) for name in zones if zones[name] == zone}

    def _split(self, action: str) -> None:
        """Open the dialog for a row's Split button, whose action is "PARTITION TABLE"."""
        partition, _, table = action.partition(" ")
        # Nothing needs doing afterwards, since the next poll shows the split.
        FormDialog(self._session, split_partition((), table, partition), lambda: asyncio.sleep(0))

    async def _inject(self, kind: str, node: str) -> None:
        self._code.show_command("fault", "add", kind, f"--node={node}")
        with self._problem.catching():
            await asyncio.to_thread(self._session.monitor.inject, kind, node)


class _NodeCard:
    def __init__(self, name: str, inject: Callable[[str, str], Awaitable[None]]) -> None:
        with box("card node", "section") as self._card:
            self._card.props["aria-label"] = name
            with box("line"):
                text(name, tag="h3")
                self._state = text()
            self._figures = text(classes="muted small")
            self._chips = Redrawn("chips", _draw_chips)
            with box("line") as self._buttons:
                self._kill = ActionButton("Kill", partial(inject, "kill", name), "danger")
                self._freeze = ActionButton("Freeze", partial(inject, "freeze", name))
                self._restart = ActionButton("Restart", partial(inject, "restart", name))

    def show(self, node: NodeSummary, *, faults_allowed: bool, is_killable: bool) -> None:
        if node.shown_state != self._state.text:
            self._card.classes(replace=f"card node {node.shown_state}")
        show_state(self._state, node.shown_state)
        leads = f"Leads {node.leaders:,} of {node.replicas:,}"
        self._figures.text = f"{leads} · {size_or_unknown(node.size_bytes)} · {rate_text(node.load)} units/s"
        self._chips.show((node.chips, node.replicas - len(node.chips)))
        self._buttons.visible = faults_allowed
        self._kill.allow(is_killable and node.state != "killed")
        self._restart.allow(is_killable)
        self._freeze.allow(node.state == "up")


def _draw_findings(findings: list[str]) -> None:
    for finding in findings:
        text(finding, "problem")


def _draw_moves(moves: list[str]) -> None:
    for move in moves:
        text(move, "muted")


def _draw_chips(replicas: tuple[tuple[ReplicaChip, ...], int]) -> None:
    chips, others = replicas
    for chip in chips:
        label = text(str(chip.partition), f"chip {chip.role} {f'colour-{chip.colour}' if chip.table else 'internal'}")
        label.props["title"] = f"{chip.table or 'internal'}, partition {chip.partition}: {chip.role}"
    if others:
        text(f"and {others:,} more", "muted small")


def _draw_legend(tables: list[tuple[str, int]]) -> None:
    for table, colour in tables[:LEGEND_TABLES_MAX]:
        text(table, f"chip colour-{colour}", "a").props["href"] = f"/tables/{table}"
    text("Each box is a replica of a partition. Solid boxes lead.", "muted small push")
