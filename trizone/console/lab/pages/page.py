"""The Lab page: its parts, each drawn when it is first chosen."""

from importlib.resources import files
from typing import Final

from nicegui import ui

from trizone.console.lab.pages.cost import cost_part
from trizone.console.lab.pages.counter_view import counter_part
from trizone.console.lab.pages.keys import keys_part
from trizone.console.lab.pages.own_keys import own_keys_part
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.widgets import ModeSwitch, box, text

_PARTS: Final = {
    "Key simulator": keys_part,
    "Your table": own_keys_part,
    "Sharded counter": counter_part,
    "Capacity and cost": cost_part,
}
_STYLES: Final = files("trizone.console").joinpath("static/lab.css").read_text(encoding="utf-8")


async def lab_page(frame: PageFrame) -> None:
    """Draw the page. A part keeps its values while another one is shown."""

    async def choose(label: str) -> None:
        switch.select(label)
        for each, part in parts.items():
            part.visible = each == label
        # A part whose container is still empty has not been drawn yet.
        if not parts[label].default_slot.children:
            with parts[label]:
                await _PARTS[label](frame.session)

    ui.add_head_html(f"<style>{_STYLES}</style>")
    with box("line lab-title"):
        text("Design lab", tag="h1")
        switch = ModeSwitch(list(_PARTS), choose)
    parts = {label: box("stack lab") for label in _PARTS}
    await choose("Your table" if "table" in ui.context.client.request.query_params else switch.value)
