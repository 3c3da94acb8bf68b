"""The system's Chromium and a console process, for the console's tests and pictures."""

import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from playwright.sync_api import Browser, Page, sync_playwright

CHROMIUM = next(filter(None, map(shutil.which, ("chromium", "chromium-browser", "google-chrome"))), None)
ANNOUNCEMENT = "The console is at "


@contextmanager
def chromium() -> Iterator[Browser]:
    """A headless browser that can reach only loopback."""
    arguments = ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--no-proxy-server", "--disable-gpu"]
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=CHROMIUM, args=arguments)


@contextmanager
def running_console(endpoint: str, environment: Mapping[str, str] | None = None) -> Iterator[tuple[str, int]]:
    """`trizone console`: the address that it prints, and its process id."""
    command = [sys.executable, "-m", "trizone", "console", endpoint, "--console-port", "0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            assert process.stdout is not None
            yield process.stdout.readline().removeprefix(ANNOUNCEMENT).split()[0], process.pid
        finally:
            process.terminate()


def visit(page: Page, url: str) -> None:
    """Open a page of the console, and wait for its live connection."""
    page.goto(url)
    page.wait_for_function("window.did_handshake")
