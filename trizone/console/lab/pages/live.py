"""Recomputes the results of a design lab's form whenever one of its fields changes.

Each change calls `read` for the form's values, `compute` with them in a thread, and `show` with the outcome.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

from nicegui import ui
from nicegui.elements.mixins.value_element import ValueElement

from trizone.console.lab.inputs import NumberInput, number_text
from trizone.console.pages.widgets import ProblemLine, text_field

_WORKER: Final = ThreadPoolExecutor(1, "lab")
"""More threads would only take turns, and leave the event loop less of the interpreter."""


class LiveResults[Choice, Outcome]:
    """Computes in a thread, for one state of the form at a time. States that are outdated by then are skipped.

    It draws the line for errors, and marks the enclosing element while results are awaited or outdated.
    """

    def __init__(
        self, read: Callable[[], Choice], compute: Callable[[Choice], Outcome], show: Callable[[Outcome], object]
    ) -> None:
        self._read, self._compute, self._show = read, compute, show
        self._part = ui.context.slot.parent
        self._problem = ProblemLine()
        self._turn = asyncio.Lock()
        self._changes = 0

    def watch[Field: ValueElement[Any]](self, field: Field) -> Field:
        """Refresh the results whenever `field` changes, and return it."""
        return field.on_value_change(self.refresh)

    def number(self, number: NumberInput, value: float) -> ui.input:
        """Draw and return a watched field for a number."""
        return self.watch(text_field(number.label, number_text(value)).props("inputmode=decimal debounce=200"))

    async def refresh(self) -> None:
        """Show the outcome of the form, or what is wrong with it."""
        # Number this change. Once `_changes` has moved on, a later call will show newer values.
        self._changes = change = self._changes + 1
        self._part.props["aria-busy"] = True
        async with self._turn:
            if change != self._changes:
                return
            with self._problem.catching():
                outcome = await asyncio.get_running_loop().run_in_executor(_WORKER, self._compute, self._read())
                if change == self._changes and not self._part.is_deleted:
                    self._show(outcome)
            self._part.props["aria-busy"] = change != self._changes
