"""Small elements that all pages use."""

import contextlib
import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial

from nicegui import ui
from nicegui.elements.mixins.text_element import TextElement

from trizone.console.model.cells import badge
from trizone.console.session import EXPECTED_ERRORS
from trizone.dynamo.errors import ApiError
from trizone.errors import AccessError
from trizone.toolkit.client.router_client import ADVICE

MESSAGE_LENGTH_MAX = 1_000
FIELD_PROPS = "outlined dense spellcheck=false maxlength=100000"
"""NiceGUI drops a message above 1 MB. Without a maxlength, the server would keep a field's earlier text."""


def box(classes: str, tag: str = "div") -> ui.element:
    """A container."""
    return ui.element(tag).classes(classes)


def text(content: str = "", classes: str = "", tag: str = "div") -> TextElement:
    """An element with a text node."""
    return TextElement(tag=tag, text=content).classes(classes)


def card(title: str) -> ui.element:
    """A section with a heading."""
    with box("card", "section") as section:
        text(title, tag="h2")
    section.props["aria-label"] = title
    return section


def show_state(label: TextElement, state: str) -> None:
    """Make the label a badge."""
    cell = badge(state)
    if label.text != cell.text:
        label.classes(replace=cell.style).set_text(cell.text)


def text_field(label: str, value: str = "") -> ui.input:
    """An input of one line."""
    return ui.input(label, value=value).props(f"{FIELD_PROPS} autocomplete=off")


def choice_field(label: str, choices: Mapping[str, str] | Sequence[str], value: str) -> ui.select:
    """A drop-down list."""
    options = dict(choices) if isinstance(choices, Mapping) else list(choices)
    return ui.select(options, label=label, value=value).props("outlined dense options-dense")


def link_tabs(links: Mapping[str, str], current: str) -> None:
    """Navigation by label and address."""
    with box("tabs", "nav"):
        for label, target in links.items():
            ui.link(label, target).props("aria-current=page" if label == current else "")


def draw_tiles(figures: Mapping[str, str]) -> None:
    """Large figures with their labels."""
    for label, figure in figures.items():
        with box("card"):
            text(label, "muted small")
            text(figure, "figure")


def draw_facts(facts: Mapping[str, str]) -> None:
    """Labels and values."""
    for label, value in facts.items():
        text(label, "muted")
        text(value)


@contextlib.contextmanager
def sheet(title: str) -> Iterator[ui.dialog]:
    """Open a dialog, which is deleted when it closes. It outlives the element whose event opened it."""
    with ui.context.client.content, ui.dialog(value=True) as dialog, box("card sheet"):
        dialog.props("no-backdrop-dismiss transition-show=fade transition-hide=fade transition-duration=100")
        dialog.props["aria-label"] = title
        dialog.on("hide", dialog.delete)
        text(title, tag="h2")
        yield dialog


def message_of(error: Exception) -> str:
    """An expected error as the user reads it."""
    if isinstance(error, AccessError):  # its advice is about a command's environment
        return f"Only admins see this page; Tables needs no admin. {str(error).removesuffix(ADVICE)}"
    return (error.message if isinstance(error, ApiError) else str(error))[:MESSAGE_LENGTH_MAX]


class ProblemLine(TextElement):
    """Shows an error, and is invisible without one."""

    def __init__(self) -> None:
        super().__init__(text="")
        self.classes("problem").props("role=alert")

    @contextlib.contextmanager
    def catching(self) -> Iterator[None]:
        """Show and suppress an expected error of the block. If the block succeeds, clear the line."""
        try:
            yield
        except EXPECTED_ERRORS as error:
            self.text = message_of(error)
        else:
            self.text = ""


class ActionButton(TextElement):
    """A button that ignores presses while its handler runs. It keeps the keyboard's focus when it is disabled."""

    def __init__(self, label: str, handler: Callable[[], object], classes: str = "") -> None:
        super().__init__(tag="button", text=label)
        self._handler = handler
        self._allowed, self._running = True, False
        self.classes(f"button {classes}").on("click", self.press, [])

    def allow(self, allowed: bool) -> None:
        """Enable or disable the button. It also looks disabled while its handler runs."""
        self._allowed = allowed
        if self.props.get("aria-disabled", False) != (disabled := self._running or not allowed):
            self.props["aria-disabled"] = disabled

    async def press(self) -> None:
        """Run the handler. Only coroutines are awaited: awaiting the result of `dialog.close` opens it again."""
        if self._allowed and not self._running and inspect.iscoroutine(result := self._handler()):
            self._running = True
            self.allow(self._allowed)
            try:
                await result
            finally:
                self._running = False
                self.allow(self._allowed)


class PauseButton(ActionButton):
    """Switches `is_paused`, which a live list checks before it reads more."""

    def __init__(self, classes: str = "") -> None:
        super().__init__("Pause", self._switch, classes)
        self.is_paused = False

    def _switch(self) -> None:
        self.is_paused = not self.is_paused
        self.text = "Resume" if self.is_paused else "Pause"


class ModeSwitch:
    """Buttons of which one is pressed. A click only calls `on_choice`, which must call `select` to accept it."""

    def __init__(self, labels: Sequence[str], on_choice: Callable[[str], object]) -> None:
        with box("tabs"):
            self.buttons = {label: ActionButton(label, partial(on_choice, label)) for label in labels}
        self.select(labels[0])

    def select(self, label: str) -> None:
        """Show `label` as pressed."""
        self.value = label
        for each, button in self.buttons.items():
            button.props["aria-pressed"] = each == label


class Redrawn[T]:
    """A container that is drawn again only when its data changes."""

    def __init__(self, classes: str, draw: Callable[[T], object]) -> None:
        self._box = box(classes)
        self._draw = draw
        self._shown: T | None = None

    def show(self, data: T) -> None:
        """Draw `data` unless it is shown."""
        if data != self._shown:
            self._shown = data
            self._box.clear()
            with self._box:
                self._draw(data)


def show_document(title: str, content: str) -> None:
    """Open a dialog with text to read."""
    with sheet(title) as dialog:
        text(content, tag="pre").props("tabindex=0")
        with box("line"):
            ActionButton("Close", dialog.close).props("autofocus")
