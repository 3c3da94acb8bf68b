"""Creates, changes and deletes one item.

`_old` is the item as it was read, or None while a new one is being created. A write succeeds only if the stored item
still equals it. `_problem.catching()` shows an error in the dialog instead of raising it.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from nicegui import ui

from trizone.console.model import item_actions
from trizone.console.model.actions import ApiAction
from trizone.console.model.values import blank_item, item_text, key_text, parse_item
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.widgets import ActionButton, ModeSwitch, ProblemLine, box, sheet, text
from trizone.console.session import ConsoleSession
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import Item

PLAIN: Final = "Plain values"
TYPED: Final = "DynamoDB JSON"
PIECE_LENGTH: Final = 100_000
TEXT_LENGTH_MAX: Final = 8_000_000
BROWSER_TIMEOUT_S: Final = 30.0
CHANGED: Final = "The item has changed since you opened it, so nothing was written. Reload shows its current version."


class ItemEditor:
    """Opens when it is created, with the stored item `old` or with a new one. `done` runs after a write."""

    def __init__(
        self,
        session: ConsoleSession,
        table: TableSpec,
        old: Item | None,
        done: Callable[[], Awaitable[None]],
    ) -> None:
        self._session, self._table, self._old, self._done = session, table, old, done
        with sheet("Item") as self._dialog:
            self._dialog.props("no-esc-dismiss no-shake")  # the editor needs Escape
            with box("line"):
                self._mode = ModeSwitch((PLAIN, TYPED), self._convert)
                text("Ctrl+Enter saves. Esc, then Tab leaves the editor.", "muted small push wide-only")
            self._editor = ui.codemirror(
                item_text(old or blank_item(table.key()), list(table.key()), typed=False),
                language="JSON",
                theme="githubLight",
                indent="  ",
                line_wrapping=True,
                keymap={"Mod-Enter": lambda: self._save_button.press()},
                on_change=self._preview,
            )
            self._problem = ProblemLine()
            with box("line"):
                self._save_button: ActionButton = ActionButton("Save" if old else "Create", self._save, "primary")
                ActionButton("Cancel", self._dialog.close)
                with box("line push") as self._stored_only:
                    ActionButton("Reload", self._reload)
                    ActionButton("Duplicate", self._duplicate)
                    ActionButton("Delete", self._confirm_deletion, "danger")
            self._code = CodePanel(session.options, expanded=False)
        self._stored_only.visible = old is not None
        self._preview()

    def _item(self) -> Item:
        return parse_item(self._editor.value, typed=self._mode.value == TYPED)

    def _action(self) -> ApiAction:
        if self._old is None:
            return item_actions.create_item(self._table, self._item())
        return item_actions.update_item(self._table, self._old, self._item())

    def _preview(self) -> None:
        self._code.preview(self._action)

    def _show(self, item: Item, mode: str) -> None:
        self._mode.select(mode)
        self._editor.value = item_text(item, list(self._table.key()), typed=mode == TYPED)

    async def _fetch_text(self) -> None:
        """Fetch the editor's text from the browser, in pieces.

        NiceGUI drops a message of over 1 MB, so after a large paste only the browser has the text.
        """
        characters, fetched = f"[...getElement({self._editor.id}).editor.state.doc.toString()]", ""
        for start in range(0, TEXT_LENGTH_MAX, PIECE_LENGTH):
            code = f"{characters}.slice({start}, {start + PIECE_LENGTH}).join('')"
            fetched += await self._editor.client.run_javascript(code, timeout=BROWSER_TIMEOUT_S)
            if len(fetched) < start + PIECE_LENGTH:
                self._editor.value = fetched
                return
        raise ValueError("The text is too long for an item of at most 400 KB")

    async def _convert(self, mode: str) -> None:
        with self._problem.catching():
            await self._fetch_text()
            self._show(self._item(), mode)

    def _duplicate(self) -> None:
        """Keep the text, but treat it as a new item from now on."""
        self._old, self._stored_only.visible, self._save_button.text = None, False, "Create"
        self._preview()

    def _stored(self) -> Item | None:
        """Read the item's current version. Return None if it is new or has been deleted."""
        return self._old and self._session.send(item_actions.get_item(self._table, self._old)).get("Item")

    async def _reload(self) -> None:
        with self._problem.catching():
            if (stored := await asyncio.to_thread(self._stored)) is None:
                raise ValueError("The item has been deleted. Duplicate lets you create it again.")
            self._old = stored
            self._show(stored, self._mode.value)

    async def _save(self) -> None:
        with self._problem.catching():
            await self._fetch_text()
            await self._write(self._action())

    def _confirm_deletion(self) -> None:
        async def delete() -> None:
            confirmation.close()
            with self._problem.catching():
                await self._write(action)

        action = item_actions.delete_item(self._table, self._old or {})
        with sheet("Delete item") as confirmation:
            text(key_text(action.request["Key"]), "value")
            with box("line"):
                ActionButton("Delete item", delete, "danger")
                ActionButton("Cancel", confirmation.close).props("autofocus")
            CodePanel(self._session.options).show(action)

    async def _write(self, action: ApiAction) -> None:
        await asyncio.to_thread(self._send_if_unchanged, action)
        self._dialog.close()
        await self._done()

    def _send_if_unchanged(self, action: ApiAction) -> None:
        """Send the write, or raise ValueError if the stored item has changed.

        The request's condition cannot detect attributes that were added meanwhile, so the item is read and compared
        first.
        """
        if self._stored() != self._old:
            raise ValueError(CHANGED)
        try:
            self._session.send(action)
        except ApiError as error:
            if error.type == "ConditionalCheckFailedException":
                raise ValueError(CHANGED if self._old else "An item with this key exists already.") from None
            raise
