"""Draws the Faults page, which injects, lists and clears faults, and shows their effect on live requests."""

import asyncio
from typing import Final

from nicegui import ui

from trizone.cluster.faults.model import FaultStatus
from trizone.console.model import cluster_forms
from trizone.console.operations import perform
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.requests import RequestList
from trizone.console.pages.widgets import (
    ActionButton,
    ProblemLine,
    box,
    card,
    message_of,
    text,
)
from trizone.console.session import ConsoleSession
from trizone.errors import AccessError, ClientError

POLL_S: Final = 0.5


async def faults_page(frame: PageFrame) -> None:
    """Draw the page."""
    with box("line") as heading:
        text("Faults", tag="h1")
    with box("with-sidebar"):
        faults = _FaultList(frame.session)
        with card("Add a fault").classes("sidebar"):
            rows = cluster_forms.kind_rows()
            CellGrid(("Kind", "Effect"), "", page_rows=len(rows), on_pick=faults.add).show(rows)
        requests = RequestList(frame.session)
    with heading:
        ActionButton("Split partition", faults.split, "push")
    await faults.follow(frame)
    await requests.follow(frame)


class _FaultList:
    def __init__(self, session: ConsoleSession) -> None:
        self._session = session
        with card("Active faults"):
            self._problem = ProblemLine()
            self._grid = CellGrid(
                ("Fault",),
                "",
                figures=("Hits", "Ends", ""),
                page_rows=8,
                row_of=cluster_forms.fault_row,
                on_pick=lambda id_: self._clear(int(id_)),
            )
            with box("line"):
                self._clear_all = ActionButton("Clear all", lambda: self._clear(None))
            self._code = CodePanel(session.options, expanded=False)
        self._code.show_command("fault", "list")

    async def follow(self, frame: PageFrame) -> None:
        """Start to poll the faults. `_refresh` then polls at once."""
        self._refresh = await frame.live(self._read, self._show, POLL_S)

    def _read(self) -> list[FaultStatus] | str:
        """Return the active faults, or a message if they cannot be read, since the rest of the page still works."""
        try:
            return self._session.monitor.faults()
        except AccessError:
            raise
        except ClientError as error:
            return message_of(error)

    def _show(self, found: list[FaultStatus] | str) -> None:
        faults, empty = ([], found) if isinstance(found, str) else (found, "No fault is set.")
        self._grid.set_empty(empty)
        self._grid.show(faults)
        self._clear_all.allow(bool(faults))

    async def add(self, kind: str) -> None:
        with self._problem.catching():
            known = (await asyncio.to_thread(self._session.monitor.picture)).names()
            FormDialog(self._session, cluster_forms.add_fault(kind, known), self._refresh)

    async def split(self) -> None:
        async def ordered() -> None:
            ui.notify("The split is ordered; the Cluster page shows its progress")

        with self._problem.catching():
            picture = await asyncio.to_thread(self._session.monitor.picture)
            FormDialog(self._session, cluster_forms.split_partition(picture.splittable()), ordered)

    async def _clear(self, id_: int | None) -> None:
        """End the fault with this id, or all faults for None."""
        self._code.show(action := cluster_forms.clear_faults(id_))
        with self._problem.catching():
            await perform(self._session, action)
        await self._refresh()
