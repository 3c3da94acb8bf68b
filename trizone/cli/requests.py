"""`trizone requests`: prints the routers' requests as they are answered, or the slow and failed ones that they keep."""

import argparse
import json
import sys
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NoReturn

import msgspec

from trizone.cli.first_region import first_region
from trizone.cluster.monitoring.kept_requests import KeptQuery
from trizone.cluster.monitoring.request_feed import PATH, FeedCursors, FeedPage, RequestRecord
from trizone.errors import ClientError, CommandError
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser
from trizone.toolkit.terminal.text import counted, printable

if TYPE_CHECKING:
    from trizone.toolkit.client.router_client import RouterClient

POLL_INTERVAL_S = 0.2
NODES_LISTED = 3
_LINE = "{:<12}  {:<22}  {:<24}  {:>6}  {:>8}  {}"
_HEADINGS = ("time", "operation", "table", "status", "ms", "error")


def define_requests(requests: Parser) -> None:
    """Define `trizone requests`."""
    kept = requests.add_mutually_exclusive_group()
    kept.add_argument("--id", metavar="ID", type=_request_id, help="explain a slow or failed request (default: watch)")
    kept.add_argument("--slow", action="store_true", help="list the recent slow requests, and end")
    kept.add_argument("--recent", action="store_true", help="list the recent slow and failed requests, and end")
    requests.add_argument("--table", metavar="NAME", help="show only the requests to this table (default: all)")
    requests.add_argument("--errors", action="store_true", help="show only the requests that failed")
    requests.add_argument("--verbose", action="store_true", help="add users, keys, expressions, units and attempts")
    requests.add_argument("--json", action="store_true", help="print each request as a JSON object, with all details")
    add_target(requests, url=parse_endpoint)
    requests.set_defaults(run=_run)


def _request_id(text: str) -> str:
    if not 0 < len(text.strip()) <= 200:
        raise argparse.ArgumentTypeError("give the x-amzn-RequestId of a response")
    return text.strip()


def _run(arguments: argparse.Namespace) -> int:
    if arguments.id or arguments.slow or arguments.recent:
        return _show_kept(arguments)
    return _watch(arguments)


def _show_kept(arguments: argparse.Namespace) -> int:
    """Print the kept requests of all routers, and return 1 if some may be missing.

    Raises ClientError, and CommandError if no router has the wanted id.
    """
    from trizone.toolkit.client.kept_records import kept_requests  # late, so that --help is quick

    query = KeptQuery(arguments.id or "", arguments.table or "", arguments.slow, arguments.errors)
    records, problems = kept_requests(routers_of(first_region(arguments)).routers, query)
    for problem in problems:
        print(printable(problem), file=sys.stderr)
    if not records and arguments.id:
        raise CommandError(
            f"No router that answered has the request {printable(arguments.id)}. "
            "Routers keep only their latest slow and failed requests, until they restart.",
            code=1,
        )
    if not records:
        print("No such requests are kept.", file=sys.stderr)
    elif not arguments.json:
        print(f"{'date':<10} {_LINE.format(*_HEADINGS)}")
    for record in records:
        if arguments.json:
            print(json.dumps(msgspec.to_builtins(record)))
            continue
        print(f"{_local_time(record).date()} {line_of(record)}")
        summary = [f"time: {record.timing}", *map(str, record.nodes[:NODES_LISTED])]
        _print_indented([f"request {record.request_id}"])
        _print_indented(record.details() if arguments.verbose or arguments.id else summary)
    return 1 if problems and not arguments.id else 0


def _print_indented(lines: list[str]) -> None:
    for line in lines:
        print(f"    {printable(line)}")


class Watcher:
    """A poller of the requests at one endpoint. Creating it starts the routers' recording, or raises ClientError."""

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
    watchers = [Watcher(router) for router in routers_of(first_region(arguments)).routers]
    print("Watching requests; Ctrl-C stops.", file=sys.stderr)
    if not arguments.json:
        print(_LINE.format(*_HEADINGS))
    while True:
        sys.stdout.flush()
        time.sleep(POLL_INTERVAL_S)
        records = [record for watcher in watchers for record in watcher.poll()]
        for record in sorted(records, key=lambda each: each.time):
            if record.matches(arguments.table, errors=arguments.errors):
                print(json.dumps(msgspec.to_builtins(record)) if arguments.json else line_of(record))
                if arguments.verbose and not arguments.json:
                    _print_indented(record.details())


def _local_time(record: RequestRecord) -> datetime:
    return datetime.fromtimestamp(record.time, UTC).astimezone()


def line_of(record: RequestRecord) -> str:
    """Format a request as one line in local time, with the client's control characters escaped."""
    moment = _local_time(record).time().isoformat("milliseconds")
    error = f"{record.error}: {record.message}" if record.message else record.error
    cells = (record.operation or "-", record.table or "-", str(record.status), f"{record.milliseconds:.1f}", error)
    return _LINE.format(moment, *map(printable, cells)).rstrip()
