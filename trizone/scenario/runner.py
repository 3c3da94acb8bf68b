"""Starts a cluster and the user's program, and follows a scenario's timeline."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress

from trizone.client import connect
from trizone.client.router_client import RouterClient
from trizone.client.target import parse_endpoint
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError, explaining_os_errors
from trizone.faults import FaultError, Faults
from trizone.in_process import Cluster
from trizone.launcher.supervisor import how_it_ended
from trizone.local.aws_environment import dummy_environment
from trizone.router.apis.dynamodb import DYNAMODB
from trizone.scenario.definition import Scenario
from trizone.scenario.durability import ItemAudit, TableContent, audit
from trizone.scenario.history import calls_of
from trizone.scenario.proxy import RecordingProxy
from trizone.scenario.verdicts import FaultSpan, ScenarioRun

POLL_S = 0.02
FIRST_REQUEST_S = 120.0
GRACE_S = 5.0
"""After the timeline, the time for open calls to finish, and then for the program to exit."""
RECORDED_BYTES_MAX = 128 << 20
_KEPT = ("AWS_MAX_ATTEMPTS", "AWS_RETRY_MODE")


def run_scenario(scenario: Scenario, command: Sequence[str], port: int, *, dynamodb_only: bool = False) -> ScenarioRun:
    """Run `command` against a new cluster, which it reaches at `port`. Raises CommandError."""
    try:
        cluster = Cluster(settings=scenario.settings)
    except ValueError as error:
        raise CommandError(f"{scenario.name}: {error}.") from None
    with cluster, ExitStack() as stack:
        timeline = _FaultTimeline(scenario, cluster.faults)
        with explaining_os_errors(f"Port {port} cannot be used"):
            proxy = stack.enter_context(RecordingProxy(cluster.endpoint, port, timeline.before_request))
        threading.Thread(target=proxy.serve_forever, args=(POLL_S,), daemon=True).start()
        stack.callback(proxy.shutdown)
        with running_program(command, proxy.endpoint, cluster.region, dynamodb_only=dynamodb_only) as program:
            timeline.follow(program, proxy)
            _await_open_calls(program, proxy, timeline.ended)
            exit_code, stopped = program.poll(), time.monotonic()
        audits = scenario.expect.nothing_lost or scenario.expect.nothing_applied_twice
        with connect(parse_endpoint(cluster.endpoint), {"AWS_ACCESS_KEY_ID": ""}).api() as router:  # unsigned
            tables = dict(_tables(router)) if audits else {}
        requests = proxy.history()  # after the scan, so that it has every write that the scan saw
    calls = calls_of(requests)
    items = audit(calls, tables) if audits else ItemAudit()
    if exit_code is None:  # the stop has broken the last requests
        requests = [each for each in requests if each.ended <= stopped]
    return ScenarioRun(scenario, timeline.began, timeline.ended, exit_code, timeline.spans, requests, calls, items)


class _FaultTimeline:
    """Begins with the program's first request for items, which waits until the faults at 0 are set."""

    def __init__(self, scenario: Scenario, faults: Faults) -> None:
        self.began = self.ended = 0.0
        self.spans: list[FaultSpan] = []
        self._scenario = scenario
        self._faults = faults
        self._active: dict[int, FaultSpan] = {}
        self._requested = threading.Event()
        self._ready = threading.Event()

    def before_request(self, operation: str) -> None:
        if operation in DYNAMODB.specs and DYNAMODB.specs[operation].members:
            self._requested.set()
            self._ready.wait()

    def follow(self, program: subprocess.Popen[bytes], proxy: RecordingProxy) -> None:
        try:
            self._await_first_request(program, proxy.endpoint)
            self.began = time.monotonic()
            self._advance(0.0)
            self._ready.set()
            while program.poll() is None and time.monotonic() < self.began + self._scenario.seconds:
                if proxy.recorded_bytes > RECORDED_BYTES_MAX:
                    raise CommandError(f"The program sent over {RECORDED_BYTES_MAX >> 20} MiB; shorten the scenario.")
                time.sleep(POLL_S)
                self._advance(time.monotonic() - self.began)
            self.ended = time.monotonic()
            self._faults.clear()
            self._observe(self.ended)
        except FaultError as error:
            raise CommandError(f"{self._scenario.name}: {error}") from None
        finally:
            self._ready.set()

    def _await_first_request(self, program: subprocess.Popen[bytes], endpoint: str) -> None:
        deadline = time.monotonic() + FIRST_REQUEST_S
        while not self._requested.wait(POLL_S):
            if (code := program.poll()) is not None or time.monotonic() > deadline:
                what = f"ran for {FIRST_REQUEST_S:g} s" if code is None else how_it_ended(code)
                raise CommandError(
                    f"The program {what} and read or wrote no item at {endpoint}. It must create its tables, and take "
                    "its endpoint from AWS_ENDPOINT_URL or use the one that --port sets.",
                    code=1,
                )

    def _advance(self, elapsed: float) -> None:
        for at, fault in self._scenario.timeline[len(self.spans) :]:
            if at <= elapsed:
                self.spans.append(span := FaultSpan(fault, time.monotonic(), 0.0))
                self._active[self._faults.add(fault.kind, **fault.options).id] = span
        self._observe(time.monotonic())

    def _observe(self, now: float) -> None:
        for id_, span in list(self._active.items()):
            status = self._faults.status(id_)
            span.fault, span.ended, span.hits = status.fault, now, status.hits  # it names the node of a leader
            if not status.active:
                del self._active[id_]


def _await_open_calls(program: subprocess.Popen[bytes], proxy: RecordingProxy, began_before: float) -> None:
    deadline = time.monotonic() + GRACE_S
    while program.poll() is None and time.monotonic() < deadline:
        if not any(call[-1].failed and call[0].began <= began_before for call in calls_of(proxy.history())):
            return
        time.sleep(10 * POLL_S)


@contextmanager
def running_program(
    command: Sequence[str],
    endpoint: str,
    region: str,
    variables: Mapping[str, str] = {},
    stdout: int | None = None,
    *,
    dynamodb_only: bool = False,
) -> Iterator[subprocess.Popen[bytes]]:
    """The program, without the user's AWS variables: if it ignores the endpoint, they cannot give it access to AWS."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_") or name in _KEPT}
    environment |= {f"AWS_ENDPOINT_URL{service}": endpoint for service in ("", "_DYNAMODB", "_DYNAMODB_STREAMS")}
    environment |= {"AWS_REGION": region, "AWS_DEFAULT_REGION": region, "AWS_EC2_METADATA_DISABLED": "true"}
    environment |= {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any", **variables}
    if dynamodb_only:
        environment = dummy_environment(os.environ, endpoint, region)
    with explaining_os_errors(f"{command[0]} cannot be started"):
        program = subprocess.Popen(
            command, env=environment, stdin=subprocess.DEVNULL, stdout=stdout, start_new_session=True
        )
    try:
        yield program
    finally:
        for number in (signal.SIGTERM, signal.SIGKILL):  # the whole group, for a program that a shell started
            with suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):  # macOS refuses zombies
                os.killpg(program.pid, number)
                program.wait(GRACE_S)


def _tables(router: RouterClient) -> Iterator[tuple[str, TableContent]]:
    """The content of the tables in which only the program changes items."""
    for name in router.listed("ListTables", "TableNames", "TableName"):
        try:
            if (
                router.call("DescribeTimeToLive", TableName=name)["TimeToLiveDescription"]["TimeToLiveStatus"]
                == "DISABLED"
            ):
                schema = router.call("DescribeTable", TableName=name)["Table"]["KeySchema"]
                items = router.listed("Scan", "Items", "Key", TableName=name, ConsistentRead=True)
                yield name, TableContent([each["AttributeName"] for each in schema], list(items))
        except ApiError as error:
            if error.type != "ResourceNotFoundException":  # the table is being created or deleted
                raise CommandError(
                    f"The items cannot be checked: reading {name} failed with {error.type}.", code=1
                ) from None
