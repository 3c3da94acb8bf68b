"""Takes a design out of the lab: as a table in the cluster, or as a file.

The design comes as a *document*, the parsed form of a design file with one table. Sample items can be generated from
it.
"""

import asyncio
import contextlib
import threading
from collections.abc import Callable
from functools import partial
from typing import Final

from nicegui import ui

from trizone.console.lab.outcomes import create_action
from trizone.console.long_jobs import run_long_job
from trizone.console.model.actions import Json
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.widgets import ActionButton, ProblemLine, box, card, sheet, text, text_field
from trizone.console.session import ConsoleSession
from trizone.data_tools.design.cluster_runs import store_sample
from trizone.data_tools.design.file.reading import design_of
from trizone.data_tools.design.file.writing import toml_text
from trizone.data_tools.design.sample import Sample
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client.router_client import RouterClient

SAMPLE_S: Final = 60
"""A throttled table gets this long for its items."""


class DesignExport:
    """A card with buttons that create the table and download the design file.

    `document(table_name)` returns the current design, and may raise ValueError. `name` is the table's default name.
    """

    def __init__(self, session: ConsoleSession, name: str, document: Callable[[str], Json]) -> None:
        self._session, self._name, self._document = session, name, document
        with card("Try it for real"):
            with box("line"):
                ActionButton("Create table", self._ask, "primary")
                ActionButton("Download design file", self._download)
            self._problem = ProblemLine()
            self._created = box("lab-created").props("role=status")
            with box("muted small"):
                text("Check the file with")
                text(f"trizone design check {name}.toml", tag="code")

    def _download(self) -> None:
        with self._problem.catching():
            ui.download.content(toml_text(self._document(self._name)), f"{self._name}.toml", "application/toml")

    def _ask(self) -> None:
        """Open the dialog that asks for a name and creates the table."""

        def document() -> Json:
            if not name.value.strip():
                raise ValueError("Fill in: Table name")
            return self._document(name.value.strip())

        async def create() -> None:
            # The job has its own client, so that closing the dialog or the browser's page (`dialog.client`) stops it.
            client = RouterClient(self._session.endpoint, self._session.variables)
            dialog.on_value_change(cancel := lambda: client.close("You cancelled it."))
            dialog.client.on_delete(cancel)
            with problem.catching(), dialog.client.content, contextlib.closing(client):
                table = name.value.strip()
                job = partial(create_table, self._session, client, document(), with_items=items.value)
                count = await (run_long_job(job) if items.value else asyncio.to_thread(job))
                dialog.close()
                with self._created.clear():
                    text("Created ", tag="span")
                    ui.link(table, f"/tables/{table}", new_tab=True)
                    text(f" with {count:,} {'item' if count == 1 else 'items'}.", tag="span")
            if not dialog.value:  # the user may have closed it meanwhile
                self._problem.text = problem.text

        with sheet("Create table") as dialog:
            name = text_field("Table name", self._name).props("autofocus")
            items = ui.checkbox("Store the sample items", value=True).props("dense")
            problem = ProblemLine()
            with box("line"):
                submit = ActionButton("Create table", create, "primary")
                ActionButton("Cancel", dialog.close)
            code = CodePanel(self._session.options)
        name.on("keydown.enter.prevent", submit.press, [])
        name.on_value_change(lambda: code.preview(lambda: create_action(document())))
        code.preview(lambda: create_action(document()))


def create_table(session: ConsoleSession, client: RouterClient, document: Json, *, with_items: bool) -> int:
    """Create the document's table, optionally with sample items, and return the number of items stored.

    Closing `client` stops the storing. Blocks; raises ApiError and ValueError.
    """
    session.send(create_action(document))
    session.monitor.invalidate()
    if not with_items:
        return 0
    sample = Sample(design_of(document))
    ((name, stored),) = sample.stored.items()
    limit = threading.Timer(SAMPLE_S, client.close, [f"It took over {SAMPLE_S} s; see whether the table is throttled."])
    limit.start()
    try:
        client.wait_until_created(name)
        store_sample(client, sample)
    except ApiError as error:
        raise ValueError(f"{name} was created, but not all of its items were stored: {error.message}") from None
    finally:
        limit.cancel()
    return len(stored)
