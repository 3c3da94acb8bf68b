"""Maps URLs to the console's pages. Those that need `trizone.data_tools.design` are imported when first opened."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from nicegui import ui

from trizone.console.pages.backups import backups_page, backups_tab
from trizone.console.pages.cluster import cluster_page
from trizone.console.pages.disks import disk_tab
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.sign_in import sign_in_page
from trizone.console.pages.table.capacity import capacity_tab
from trizone.console.pages.table.header import TABS, TableHeader
from trizone.console.pages.table.items import items_tab
from trizone.console.pages.table.overview import overview_tab
from trizone.console.pages.table.stream import stream_tab
from trizone.console.pages.table.triggers import triggers_tab
from trizone.console.pages.table.vectors import vectors_tab
from trizone.console.pages.tables import tables_page
from trizone.console.sign_ins import SignIns


async def _model_tab(header: TableHeader) -> None:
    from trizone.console.pages.table.data_model import model_tab

    await model_tab(header)


_TABS: Final = dict(
    zip(
        TABS,
        (
            items_tab,
            _model_tab,
            vectors_tab,
            overview_tab,
            capacity_tab,
            disk_tab,
            stream_tab,
            triggers_tab,
            backups_tab,
        ),
        strict=True,
    )
)
RESPONSE_S: Final = 180.0
"""Longer than the client's own timeouts, whose errors say more."""


def add_pages(sign_ins: SignIns) -> None:
    """Register all pages with NiceGUI."""
    page = partial(ui.page, response_timeout=RESPONSE_S)

    @page("/")
    async def cluster() -> None:
        await _draw(sign_ins, "Cluster", cluster_page)

    @page("/tables")
    async def tables() -> None:
        await _draw(sign_ins, "Tables", tables_page)

    @page("/tables/{name}")
    @page("/tables/{name}/{tab}")
    async def table(name: str, tab: str = "items") -> None:
        await _draw(sign_ins, "Tables", partial(_table_page, name, tab.capitalize()))

    @page("/requests")
    async def requests() -> None:
        from trizone.console.pages.requests import requests_page

        await _draw(sign_ins, "Requests", requests_page)

    @page("/faults")
    async def faults() -> None:
        from trizone.console.pages.faults import faults_page

        await _draw(sign_ins, "Faults", faults_page)

    @page("/backups")
    async def backups() -> None:
        await _draw(sign_ins, "Backups", backups_page)

    @page("/lab")
    async def lab() -> None:
        from trizone.console.lab.pages.page import lab_page

        await _draw(sign_ins, "Lab", lab_page)


async def _draw(sign_ins: SignIns, section: str, draw: Callable[[PageFrame], Awaitable[None]]) -> None:
    """Draw the frame with the page in it, or with the sign-in form if the cluster refuses the browser's session."""

    def sign_out() -> None:
        sign_ins.remove(session)
        ui.navigate.reload()

    session = sign_ins.session_of(ui.context.client.request)
    frame = PageFrame(session, section, sign_out)
    with frame.content:
        if refusal := await asyncio.to_thread(session.refusal):
            # A visitor who has not given any credentials yet sees no error.
            sign_in_page(sign_ins, refusal if session.options.signed else "")
        else:
            await draw(frame)


async def _table_page(name: str, tab: str, frame: PageFrame) -> None:
    with frame.problem.catching():
        if tab not in _TABS:
            raise ValueError("There is no such page")
        header = TableHeader(frame, await asyncio.to_thread(frame.session.details, name), tab)
    # `catching` shows an error in `frame.problem` and suppresses it. Without one, `header` is set.
    if not frame.problem.text:
        await _TABS[tab](header)
        await header.follow()
