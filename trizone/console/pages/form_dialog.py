"""Draws an `ActionForm` as a dialog, previews its request as code, and carries it out on submission.

A form has fields, and may have *groups* of fields that the user can add repeatedly, such as those of an index. Each
such repetition is a *member*. `form.build` turns all the values into the action.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from nicegui import ui

from trizone.console.model.actions import Action, ApiAction
from trizone.console.model.forms import ActionForm, FieldGroup, FormField
from trizone.console.operations import perform
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.widgets import ActionButton, ProblemLine, box, choice_field, sheet, text, text_field
from trizone.console.session import ConsoleSession


class _FieldSet:
    """The inputs of a form, or of one member of a group. Those may depend on the `outer` form's."""

    def __init__(self, fields: Sequence[FormField], outer: _FieldSet | None = None) -> None:
        self._fields = fields
        with box("fields"):
            self.inputs = [_input(each) for each in fields]
        own = {field.label: each for field, each in zip(fields, self.inputs, strict=True)}
        self._named: dict[str, ui.input | ui.select] = (outer._named if outer else {}) | own

    def show_those_that_apply(self) -> None:
        """Hide each field whose `when`, a pair of another field's label and required value, does not hold."""
        for field, each in zip(self._fields, self.inputs, strict=True):
            each.visible = field.when is None or self._named[field.when[0]].value == field.when[1]

    def values(self) -> list[str]:
        """Return the fields' texts in order, with "" for hidden ones. Raises ValueError if a required one is empty."""
        pairs = list(zip(self._fields, self.inputs, strict=True))
        if missing := [field.label for field, each in pairs if field.required and each.visible and not each.value]:
            raise ValueError(f"Fill in: {', '.join(missing)}")
        return [each.value or "" if each.visible else "" for each in self.inputs]


def _input(field: FormField) -> ui.input | ui.select:
    element: ui.input | ui.select
    if field.choices:
        element = choice_field(field.label, field.choices, field.default)
    else:
        element = text_field(field.label, field.default)
        element.set_autocomplete(list(field.suggestions))
    if field.hint:
        element.props("hide-bottom-space").props["hint"] = field.hint
    return element.classes("wide" if field.is_wide else "")


class FormDialog:
    """Opens when it is created. `check` runs before the request and may refuse it; `done` runs after its success."""

    def __init__(
        self,
        session: ConsoleSession,
        form: ActionForm,
        done: Callable[[], Awaitable[None]],
        check: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self._session, self._form, self._done, self._check = session, form, done, check
        self._members: list[list[_FieldSet]] = [[] for _ in form.groups]
        with sheet(form.title) as self._dialog:
            for sentence, classes in ((form.warning, "sentence"), (form.note, "sentence muted")):
                text(sentence, classes).visible = bool(sentence)
            confirmation = [FormField("Type its name to confirm")] if form.confirmation else []
            self._main = _FieldSet([*form.fields, *confirmation])
            self._member_boxes = box("stack members")
            with box("line members"):
                self._adders = [
                    ActionButton(f"Add {group.noun}", partial(self._add_member, group, members))
                    for group, members in zip(form.groups, self._members, strict=True)
                ]
            self._problem = ProblemLine()
            with box("line"):
                self._button = ActionButton(form.title, self._submit, "danger" if form.warning else "primary")
                cancel = ActionButton("Cancel", self._dialog.close)
            self._code = CodePanel(session.options)
        if not self._main.inputs:
            cancel.props("autofocus")
        self._connect(self._main)

    def _connect(self, fields: _FieldSet) -> None:
        for each in fields.inputs:
            each.on_value_change(self._update)
            if isinstance(each, ui.input):
                each.on("keydown.enter.prevent", self._button.press, [])
        for first in fields.inputs[:1]:
            first.props("autofocus")
        self._update()

    def _add_member(self, group: FieldGroup, members: list[_FieldSet]) -> None:
        def remove() -> None:
            members.remove(fields)
            section.delete()
            self._update()

        with self._member_boxes, box("card member", "section") as section:
            with box("line"):
                text(group.noun.capitalize(), tag="h3")
                ActionButton("Remove", remove, "push")
            members.append(fields := _FieldSet(group.fields, self._main))
        self._connect(fields)

    def _update(self) -> None:
        self._main.show_those_that_apply()
        for group, members, adder in zip(self._form.groups, self._members, self._adders, strict=True):
            adder.allow(len(members) < group.most)
            for each in members:
                each.show_those_that_apply()
        self._code.preview(self._action)

    def _action(self) -> Action:
        # The slice drops the confirmation field, which comes last.
        own = self._main.values()[: len(self._form.fields)]
        return self._form.build(*own, *([each.values() for each in members] for members in self._members))

    async def _submit(self) -> None:
        with self._problem.catching():
            if self._form.confirmation and self._main.inputs[-1].value != self._form.confirmation:
                raise ValueError(f"Type {self._form.confirmation} to confirm")
            action = self._action()
            with self._dialog.client.content:  # the user may close the dialog meanwhile
                if self._check is not None:
                    await self._check()
                await perform(self._session, action)
                self._dialog.close()
                await self._done()
                # After a restore, go to the new table.
                if isinstance(action, ApiAction) and "TargetTableName" in action.request:
                    ui.navigate.to(f"/tables/{action.request['TargetTableName']}/overview")
