"""Runs `trizone design advise`, which reports the costs and problems of real requests.

It watches a running cluster, or runs a command against a temporary one. Routers publish statistics of their requests
in *pages*. An `Observation` adds the pages up, and `Advice` turns it into the report.
"""

import selectors
import signal
import socket
import sys
import threading
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from trizone.cli.design.printing import print_report
from trizone.cluster.configuration import ADVISE_VARIABLE
from trizone.cluster.monitoring.usage_feed import UsagePage
from trizone.data_tools.design.advice.advice import Advice
from trizone.data_tools.design.advice.observation import Observation
from trizone.data_tools.design.costs import Prices
from trizone.data_tools.design.file.reading import FILE_BYTES_MAX, document_of, located, prices_of
from trizone.data_tools.design.model import DesignError
from trizone.data_tools.design.sample import TABLE
from trizone.data_tools.design.usage import TableUse, figure
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.client.usage_watch import POLL_S, UsageWatcher
from trizone.toolkit.local.temporary import temporary_folder
from trizone.toolkit.terminal.text import counted, printable

SECONDS_MIN: Final = 1.0
DRAIN_TIMEOUT_S: Final = 5.0
"""How long the clusters of processes that outlive the command are still listened to."""
_NO_CREDENTIALS: Final = {"AWS_ACCESS_KEY_ID": ""}


class AdviceOptions(NamedTuple):
    """The options of the report. `scale` multiplies the observed rates, and is None without --scale."""

    prices: Prices
    scale: float | None
    strict: bool
    as_json: bool


def read_prices(path: Path | None) -> Prices:
    """Read the table [prices] of a file, such as a design, or a file with only its keys. Raises CommandError."""
    if path is None:
        return Prices()
    try:
        with path.open("rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
            document = document_of(content)
        if not document:
            raise DesignError("It has no prices; write lines such as million_writes = 0.625.")
        with located():
            return prices_of(document.get("prices", {} if "tables" in document else document))
    except OSError as error:
        raise CommandError(f"{path} cannot be read: {error.strerror}.") from None
    except DesignError as error:
        raise CommandError(f"{path}: {error}") from None


def advise_on_cluster(routers: Sequence[RouterClient], seconds: float | None, options: AdviceOptions) -> int:
    """Watch until the time is over or a signal comes, and return the exit code. Raises CommandError and ClientError."""
    watchers = [UsageWatcher(router) for router in routers]
    observation = Observation(min(each.first.time for each in watchers))
    began = time.monotonic()
    with _Interruption() as stop:
        duration = f" for {seconds} s" if seconds else ""
        print(f"Watching requests{duration}; Ctrl-C ends it.", file=sys.stderr)
        while not stop.is_set() and time.monotonic() - began < (seconds or float("inf")):
            time.sleep(POLL_S)
            observation.add(*(page for each in watchers for page in each.pages()))
    watched_s = max(SECONDS_MIN, time.monotonic() - began)
    observation.add(*(page for each in watchers for page in each.pages(is_last=True)))
    if not observation.patterns:
        raise CommandError(f"No item was read or written in {figure(watched_s)} s.", code=1)
    advice = Advice(observation, watched_s, options.scale or 1, has_real_rates=True)
    return _print(advice, _stored(routers[0], observation), options)


def advise_on_command(command: Sequence[str], options: AdviceOptions) -> int:
    """Run a command against a temporary cluster. Return its exit code or, if that is 0, the report's."""
    from trizone.in_process import Cluster
    from trizone.scenario.program import running_program

    observation = Observation()
    with _Interruption() as stop, Cluster() as cluster, ExitStack() as stack:
        router = stack.enter_context(closing(RouterClient(parse_endpoint(cluster.endpoint), _NO_CREDENTIALS)))
        watcher = UsageWatcher(router, is_shared=False)
        inbox = _Inbox(stack, observation)
        output = sys.stderr.fileno() if options.as_json else None
        variables = {ADVISE_VARIABLE: inbox.address}
        with running_program(command, cluster.endpoint, cluster.region, variables, output) as program:
            while program.poll() is None and not stop.is_set():
                inbox.receive(POLL_S, until_quiet=False)
                observation.add(*watcher.pages())
        inbox.receive(DRAIN_TIMEOUT_S, until_quiet=True)
        observation.add(*watcher.pages(is_last=True))
        stored = _stored(router, observation)
    # As in a shell, death by a signal gives 128 plus the signal's number.
    if stop.is_set():
        code = 128 + signal.SIGINT
    elif program.returncode < 0:
        code = 128 - program.returncode
    else:
        code = program.returncode
    failure = "The command was interrupted." if stop.is_set() else f"The command failed with exit code {code}."
    if not observation.patterns:
        advice = "It must create its tables, and take its endpoint from AWS_ENDPOINT_URL or use trizone.Cluster."
        raise CommandError(f"{failure + ' ' if code else ''}No item was read or written. {advice}", code=code or 1)
    seconds = max(SECONDS_MIN, observation.last - observation.first)
    result = Advice(observation, seconds, options.scale or 1, has_real_rates=bool(options.scale))
    report_code = _print(result, stored, options)
    if code:
        sys.stdout.flush()
        print(failure, file=sys.stderr)
    return code or report_code


class _Interruption(threading.Event):
    """An event that SIGINT, SIGTERM and SIGHUP set instead of ending the process, so that no page is half counted.

    Only read it with `is_set`.
    """

    def __enter__(self) -> threading.Event:
        numbers = [each for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP) if not _is_ignored_hangup(each)]
        self._handlers = {number: signal.signal(number, lambda *_: self.set()) for number in numbers}
        return self

    def __exit__(self, *_: object) -> None:
        for number, handler in self._handlers.items():
            signal.signal(number, handler)


def _is_ignored_hangup(number: int) -> bool:
    return number == signal.SIGHUP and signal.getsignal(number) == signal.SIG_IGN  # as under nohup


class _Inbox:
    """A Unix socket that receives pages from the clusters that the command starts itself.

    The sending side is `usage_watch.forwarding`.
    """

    def __init__(self, stack: ExitStack, observation: Observation) -> None:
        self._observation = observation
        self.address = str(stack.enter_context(temporary_folder()) / "advise")
        self._selector = stack.enter_context(selectors.DefaultSelector())
        self._listener = stack.enter_context(socket.socket(socket.AF_UNIX))
        try:
            self._listener.bind(self.address)
        except OSError as error:
            raise CommandError(f"{self.address} cannot be created ({error}); set TMPDIR to a short path.") from None
        self._listener.listen()
        self._selector.register(self._listener, selectors.EVENT_READ)
        self._received: dict[socket.socket, bytearray] = {}
        stack.callback(self._drop_all)

    def receive(self, seconds: float, *, until_quiet: bool) -> None:
        """Add arriving pages to the observation for `seconds`. With `until_quiet`, return once nothing is waiting."""
        deadline = time.monotonic() + seconds
        while (left_s := deadline - time.monotonic()) > 0:
            events = self._selector.select(0 if until_quiet else left_s)
            if not events:
                return
            for key, _ in events:
                if key.data is None:  # the listener, which is registered without data
                    connection = self._listener.accept()[0]
                    self._received[connection] = bytearray()
                    self._selector.register(connection, selectors.EVENT_READ, connection)
                else:
                    self._read(key.data)

    def _read(self, connection: socket.socket) -> None:
        """Read from a connection, and add each complete line as a page. Close the connection at its end."""
        data = b""
        buffer = self._received[connection]
        with suppress(OSError):
            data = connection.recv(1 << 20)
            buffer += data
        if b"\n" in data:
            *lines, self._received[connection] = buffer.split(b"\n")
            for line in lines:
                try:
                    self._observation.add(msgspec.json.decode(line, type=UsagePage))
                except msgspec.DecodeError:  # from another version of Trizone
                    self._observation.has_gaps = True
        elif not data:
            self._observation.has_gaps |= bool(buffer)  # the sender ended in the middle of a page
            self._drop(connection)

    def _drop_all(self) -> None:
        for connection in list(self._received):
            self._drop(connection)

    def _drop(self, connection: socket.socket) -> None:
        self._selector.unregister(connection)
        del self._received[connection]
        connection.close()


def _stored(router: RouterClient, observation: Observation) -> dict[str, TableUse]:
    """Return the sizes of the tables that still exist, and note in the observation which have vector indexes."""
    found = {}
    with closing(RouterClient(router.endpoint, router.variables, interactive=True)) as client:
        # A group that merges several generated table names has no single table to describe.
        groups = (each for each in observation.tables.all if not each.has_several)
        for group in sorted(groups, key=lambda each: each.table.created):  # the last of a name is the one that exists
            try:
                table = client.call("DescribeTable", TableName=group.name)["Table"]
            except ApiError as error:
                if error.status >= 500:
                    break
                continue
            if table.get("VectorIndexes"):
                observation.with_vector_indexes.add(group.name)
            indexes = (*table.get("LocalSecondaryIndexes", ()), *table.get("GlobalSecondaryIndexes", ()))
            parts = {TABLE: table} | {each["IndexName"]: each for each in indexes}
            items = {name: each.get("ItemCount", 0) for name, each in parts.items()}
            sizes = {name: each.get("IndexSizeBytes", each.get("TableSizeBytes", 0)) for name, each in parts.items()}
            found[group.name] = TableUse(group.table, items, sizes)
    return found


def _print(advice: Advice, stored: dict[str, TableUse], options: AdviceOptions) -> int:
    """Print what was observed and the report, and return the exit code."""
    report = advice.report(options.prices, stored)
    if not options.as_json:
        seen = report.observed
        scaled = f"; the rates are multiplied by {seen.scale:,g}" if seen.scale != 1 else ""
        refused = f", of which {seen.refused:,} did no work because of an error" if seen.refused else ""
        print(f"Saw {counted(seen.requests, 'request')} for items in {figure(seen.seconds)} s{refused}{scaled}.")
        print("".join(f"Incomplete: {printable(each)}\n" for each in seen.missed))
    return print_report(report, strict=options.strict, as_json=options.as_json) or int(bool(report.observed.missed))
