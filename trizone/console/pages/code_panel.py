"""Shows the code that does the same as an action."""

from collections.abc import Callable, Mapping
from typing import Final

from trizone.console.model.actions import Action, ApiAction, ClientOptions
from trizone.console.model.snippets import snippets, trizone_command
from trizone.console.pages.widgets import ModeSwitch, box, message_of, text
from trizone.console.session import EXPECTED_ERRORS
from trizone.toolkit.terminal.text import command_line

TOOLS: Final = ("AWS CLI", "boto3", "JavaScript", "CloudFormation", "Terraform", "Shell")
_COPY: Final = """async ({target}) => {
  await navigator.clipboard.writeText(target.closest("details").querySelector("pre").textContent);
  Quasar.Notify.create({message: "Copied", timeout: 800});
}"""
"""Runs in the browser, because Safari allows the clipboard only during a click."""


class CodePanel:
    """A collapsible panel with code to copy, and a tab for each tool. It is hidden until it has something to show."""

    def __init__(self, options: ClientOptions, title: str = "Equivalent code", *, expanded: bool = True) -> None:
        self._options = options
        self._code: Mapping[str, str] = {}
        with box("", "details").props("open" if expanded else "") as self._details:
            text(title, tag="summary")
            with box("stack"):
                with box("line") as self._bar:
                    self._tools = ModeSwitch(TOOLS, self._select)
                    text("Copy", "button push", "button").on("click", js_handler=_COPY)
                self._text = text(tag="pre").props("tabindex=0")
        self._details.visible = False

    def show(self, action: Action) -> None:
        """Show the code for an API request or an operator's command."""
        if isinstance(action, ApiAction):
            self.show_code(snippets(action, self._options))
        else:
            self.show_command(*action.words)

    def preview(self, build: Callable[[], Action]) -> None:
        """Show the code for the action that `build` makes of a form, or its error while the form is incomplete."""
        try:
            self.show(build())
        except EXPECTED_ERRORS as error:
            self._details.visible, self._bar.visible, self._text.text = True, False, message_of(error)

    def show_command(self, *words: str) -> None:
        """Show the `trizone` command with these arguments."""
        self.show_code({"Shell": trizone_command(self._options, command_line(), *words)})

    def show_code(self, code: Mapping[str, str]) -> None:
        """Show this code, which is given by the name of its tool."""
        self._code = code
        self._details.visible = self._bar.visible = True
        for tool, button in self._tools.buttons.items():
            button.visible = tool in code
        self._select(self._tools.value)

    def _select(self, tool: str) -> None:
        self._tools.select(tool if tool in self._code else next(iter(self._code)))
        self._text.text = self._code[self._tools.value]
