"""Polls routers for what their requests read and write, and passes that on to `trizone design advise`.

Each router records its requests in a *feed*. A poll sends the cursors of all known feeds, and gets a page of new
requests from whichever router answers. Several routers may share an endpoint, so reaching all takes repeated polls.
"""

import atexit
import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from trizone.cluster.monitoring.request_feed import FeedCursors
from trizone.cluster.monitoring.usage_feed import PATH, UsagePage
from trizone.errors import ClientError
from trizone.toolkit.client.router_client import RouterClient

POLL_S: Final = 0.2
SEND_S: Final = 30.0
SEARCH_POLLS: Final = 8
"""How many polls in a row, for each known router, are made to reach all routers behind a shared endpoint."""


class UsageWatcher:
    """A reader of the feeds behind one endpoint. The constructor starts their recording, or raises ClientError."""

    def __init__(self, router: RouterClient, *, is_shared: bool = True) -> None:
        self._router = router
        self._is_shared = is_shared
        self._cursors = FeedCursors()
        self.first = self._fetch()
        """The first page. It has no requests, and tells the router's time."""
        polls = 1
        while polls < self._polls_to_reach_all():  # the bound grows with each router that is found
            self._fetch()
            polls += 1

    def pages(self, *, is_last: bool = False) -> Iterator[UsagePage]:
        """Yield the requests since the last call.

        A page's `gap` says that requests may be missing, as when its router is new. The final call, with `is_last`,
        tries to reach all routers, and reports a failure as an empty page with a gap.
        """
        polls = self._polls_to_reach_all() if is_last else 1
        for _ in range(polls):
            known = set(self._cursors.by_feed)
            try:
                page = self._fetch()
            except ClientError:
                if is_last:  # otherwise the next page tells what is lost
                    yield replace(self.first, gap=True)
                return
            yield page if page.feed in known else replace(page, gap=True)

    def _polls_to_reach_all(self) -> int:
        if not self._is_shared:
            return 1
        return max(1, SEARCH_POLLS * len(self._cursors.by_feed))

    def _fetch(self) -> UsagePage:
        page = self._router.ask(UsagePage, "GET", f"{PATH}{self._cursors}")
        self._cursors.advance(page)
        return page


@contextmanager
def forwarding(routers: Sequence[RouterClient], address: str) -> Iterator[None]:
    """Send the routers' pages to a Unix socket, one a line, until the block or the process ends. It never raises."""
    stop = threading.Event()

    def forward(watchers: list[UsageWatcher]) -> None:
        is_last = False
        with suppress(OSError):
            while not is_last:
                is_last = stop.wait(POLL_S)
                for page in (each for watcher in watchers for each in watcher.pages(is_last=is_last)):
                    if page.usage or page.skipped or page.gap:
                        connection.sendall(msgspec.json.encode(page) + b"\n")

    with ExitStack() as stack:
        with suppress(OSError, ClientError):
            connection = stack.enter_context(socket.socket(socket.AF_UNIX))
            connection.settimeout(SEND_S)
            connection.connect(address)
            watchers = [UsageWatcher(router, is_shared=False) for router in routers]
            thread = threading.Thread(target=forward, args=(watchers,), name="trizone-advise", daemon=True)
            thread.start()
            stack.callback(thread.join)
            stack.callback(stop.set)
            close_at_exit = atexit.register(stack.close)
            stack.callback(atexit.unregister, close_at_exit)
        yield
