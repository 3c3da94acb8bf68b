"""What every page has: the top bar, the theme, a line for errors, and refreshes while it is visible."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from nicegui import ui

from trizone.console.pages.widgets import ActionButton, ProblemLine, box, link_tabs, message_of, text
from trizone.console.session import EXPECTED_ERRORS, ConsoleSession

SECTIONS: Final = {
    "Cluster": "/",
    "Tables": "/tables",
    "Requests": "/requests",
    "Faults": "/faults",
    "Backups": "/backups",
    "Lab": "/lab",
}
_SWITCH_THEME: Final = """() => {
  document.cookie = `trizone-theme=${Quasar.Dark.isActive ? "light" : "dark"}; path=/; max-age=31536000; samesite=lax`;
  emit(!Quasar.Dark.isActive);
}"""
_REPORT_VISIBILITY: Final = """
  document.onvisibilitychange = () => emitEvent("visibility", document.visibilityState);
  document.onvisibilitychange();
"""


class PageFrame:
    """The frame of one open page. The page draws into `content`, and keeps itself current with `live`."""

    def __init__(self, session: ConsoleSession, section: str, sign_out: Callable[[], None]) -> None:
        self.session = session
        self._client = ui.context.client
        self._visible = True
        # The current error of each `read` function of `live`. The first one is shown.
        self._errors: dict[object, str] = {}
        ui.page_title(f"{section} · Trizone")
        ui.on("visibility", lambda event: self._set_visibility(event.args))
        ui.run_javascript(_REPORT_VISIBILITY)
        dark = ui.dark_mode({"dark": True, "light": False}.get(self._client.request.cookies.get("trizone-theme", "")))
        with box("top line", "header"):
            ui.link("Trizone", "/").classes("brand")
            link_tabs(SECTIONS, section)
            with box("line push"):
                text(f"{session.options.region} · {session.options.endpoint}", "muted small wide-only")
                theme = text("Theme", "button", "button")
                theme.on("click", lambda event: dark.set_value(event.args), js_handler=_SWITCH_THEME)
                if session.options.signed:
                    ActionButton("Sign out", sign_out)
        with box("content stack") as self.content:
            self.problem = ProblemLine()

    def _set_visibility(self, state: str) -> None:
        self._visible = state == "visible"

    async def live[T](
        self, read: Callable[[], T], show: Callable[[T], object], interval_s: float, *, while_hidden: bool = False
    ) -> Callable[[], Awaitable[None]]:
        """Show each new result of the blocking `read`, now and regularly. Returns a function that does so at once."""
        shown: T | None = None
        turn = asyncio.Lock()

        async def refresh() -> None:
            nonlocal shown
            async with turn:
                try:
                    result = await asyncio.to_thread(read)
                except EXPECTED_ERRORS as error:
                    self._errors[read] = message_of(error)
                else:
                    self._errors.pop(read, None)
                    # A reader that has nothing new may return the same object again.
                    if result is not shown:
                        show(shown := result)
                self.problem.text = next(iter(self._errors.values()), "")

        await refresh()
        ui.timer(
            interval_s,
            lambda: refresh() if (self._visible or while_hidden) and self._client.has_socket_connection else None,
            immediate=False,
        )
        return refresh
