"""`trizone requests`: polls routers for their latest requests, and prints them."""

from __future__ import annotations

import argparse
import json
import sys
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NoReturn

import msgspec

from trizone.client import client_for
from trizone.client.target import add_target, parse_endpoint
from trizone.cluster.monitoring.request_feed import PATH, FeedCursors, FeedPage, RequestRecord
from trizone.errors import ClientError
from trizone.local.arguments import Parser
from trizone.local.terminal import counted, printable

if TYPE_CHECKING:
    from trizone.client.router_client import RouterClient

POLL_INTERVAL_S = 0.2
_LINE = "{:<12}  {:<22}  {:<24}  {:>6}  {:>8}  {}"


def define_requests(requests: Parser) -> None:
    """Define `trizone requests`."""
    requests.add_argument("--table", metavar="NAME", help="show only the requests to this table (default: all)")
    requests.add_argument("--errors", action="store_true", help="show only the requests that failed")
    requests.add_argument("--verbose", action="store_true", help="add keys, expressions, units, attempts and faults")
    requests.add_argument("--json", action="store_true", help="print each request as a JSON object, with all details")
    add_target(requests, url=parse_endpoint)
    requests.set_defaults(run=_watch)


class Watcher:
    """Follows the routers behind one endpoint. The constructor starts their recording, or raises ClientError."""

    def __init__(self, router: RouterClient) -> None:
        self._router = router
        self._cursors = FeedCursors()
        self._failing = False
        self._fetch()

    def poll(self) -> list[RequestRecord]:
        """Return the requests since the last poll. Outages and lost records are reported on standard error."""
        try:
            page = self._fetch()
        except ClientError as error:
            if not self._failing:
                print(f"{error} Still trying.", file=sys.stderr)
            self._failing = True
            return []
        if self._failing or page.gap:
            print(f"Watching {self._router.endpoint} again; the requests in between may be missing.", file=sys.stderr)
        elif page.skipped:
            print(f"{counted(page.skipped, 'request')} came too fast to be shown.", file=sys.stderr)
        self._failing = False
        return page.requests

    def _fetch(self) -> FeedPage:
        page = self._router.ask(FeedPage, "GET", f"{PATH}{self._cursors}")
        self._cursors.advance(page)
        return page


def _watch(arguments: argparse.Namespace) -> NoReturn:
    """Print requests until interrupted. Raises ClientError if a router refuses the first poll."""
    watchers = [Watcher(router) for router in client_for(arguments).routers]
    print("Watching requests; Ctrl-C stops.", file=sys.stderr)
    if not arguments.json:
        print(_LINE.format("time", "operation", "table", "status", "ms", "error"))
    while True:
        sys.stdout.flush()
        time.sleep(POLL_INTERVAL_S)
        for record in sorted((each for watcher in watchers for each in watcher.poll()), key=lambda each: each.time):
            if record.matches(arguments.table, errors=arguments.errors):
                print(json.dumps(msgspec.to_builtins(record)) if arguments.json else line_of(record))
                for line in record.details() if arguments.verbose and not arguments.json else ():
                    print(f"    {printable(line)}")


def line_of(record: RequestRecord) -> str:
    """Format a request as one line in local time, with the client's control characters escaped."""
    moment = datetime.fromtimestamp(record.time, UTC).astimezone().time().isoformat("milliseconds")
    error = f"{record.error}: {record.message}" if record.message else record.error
    cells = (record.operation or "-", record.table or "-", str(record.status), f"{record.milliseconds:.1f}", error)
    return _LINE.format(moment, *map(printable, cells)).rstrip()
