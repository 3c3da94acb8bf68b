"""The dialog of an `ActionForm`."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from nicegui import ui

from trizone.console.model.actions import ApiAction
from trizone.console.model.forms import ActionForm
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.widgets import ActionButton, ProblemLine, box, choice_field, sheet, text, text_field
from trizone.console.session import ConsoleSession


class FormDialog:
    """Opens when it is created. `done` runs after the request has succeeded."""

    def __init__(self, session: ConsoleSession, form: ActionForm, done: Callable[[], Awaitable[None]]) -> None:
        self._session, self._form, self._done = session, form, done
        with sheet(form.title) as self._dialog:
            if form.warning:
                text(form.warning)
            with box("fields"):
                self._inputs: list[ui.input | ui.select] = [
                    choice_field(each.label, each.choices, each.default) if each.choices else text_field(each.label)
                    for each in form.fields
                ]
                if form.confirmation:
                    self._inputs.append(text_field("Type its name to confirm"))
            self._problem = ProblemLine()
            with box("line"):
                submit = ActionButton(form.title, self._submit, "danger" if form.warning else "primary")
                cancel = ActionButton("Cancel", self._dialog.close)
            code = CodePanel(session.options)
        for each in self._inputs:
            each.on_value_change(lambda: code.preview(self._action))
            if isinstance(each, ui.input):
                each.on("keydown.enter.prevent", submit.press, [])
        (self._inputs[0] if self._inputs else cancel).props("autofocus")
        code.preview(self._action)

    def _action(self) -> ApiAction:
        pairs = list(zip(self._form.fields, self._inputs, strict=False))
        if missing := [field.label for field, each in pairs if field.required and not each.value]:
            raise ValueError(f"Fill in: {', '.join(missing)}")
        return self._form.build(*(each.value for _, each in pairs))

    async def _submit(self) -> None:
        with self._problem.catching():
            if self._form.confirmation and self._inputs[-1].value != self._form.confirmation:
                raise ValueError(f"Type {self._form.confirmation} to confirm")
            action = self._action()
            with self._dialog.client.content:  # the user may close the dialog meanwhile
                await asyncio.to_thread(self._session.send, action)
                self._session.monitor.invalidate()
                self._dialog.close()
                await self._done()
                if "TargetTableName" in action.request:
                    ui.navigate.to(f"/tables/{action.request['TargetTableName']}/overview")
