"""Runs the user's program during a scenario's faults, behind a recording proxy, and checks what it saw.

`is_shared` means that the cluster was already running, rather than created for this run.
"""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress

from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError, explaining_os_errors
from trizone.operator_tools.launcher.supervisor import how_it_ended
from trizone.router.introspection import DYNAMODB
from trizone.scenario.chronicle import Chronicle
from trizone.scenario.definition import Scenario
from trizone.scenario.durability import ItemAudit, audit
from trizone.scenario.experiment import Experiment
from trizone.scenario.history import CallAttempt, SeenRequest, calls_of, seen
from trizone.scenario.preflight import check_faults
from trizone.scenario.proxy import RecordingProxy
from trizone.scenario.table_reading import read_results, read_starts
from trizone.scenario.timeline import FaultTimeline
from trizone.scenario.verdicts import ScenarioRun, checks_of
from trizone.toolkit.client.dynamo_client import UNSIGNED
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.local.aws_environment import dummy_environment
from trizone.toolkit.local.dummy_profiles import write_dummy_profiles
from trizone.toolkit.local.temporary import temporary_folder

POLL_S = 0.02
FIRST_REQUEST_S = 120.0
GRACE_S = 5.0
"""After the timeline, the time for open calls to finish, and then for the program to exit."""
RECORDED_BYTES_MAX = 128 << 20
_KEPT = ("AWS_MAX_ATTEMPTS", "AWS_RETRY_MODE")
"""The user's AWS variables that the program always inherits."""


def run_program(
    experiment: Experiment,
    scenario: Scenario,
    command: Sequence[str],
    port: int,
    *,
    is_shared: bool,
    dynamodb_only: bool,
) -> None:
    """Run `command`, which reaches the cluster at `port`, and add the checks. Raises CommandError and ClientError."""
    router = experiment.router
    chronicle = experiment.chronicle
    gate = _RequestGate()
    timeline = FaultTimeline(scenario, experiment, lambda: sorted(gate.tables), is_shared=is_shared)
    variables = _credentials_for(router) if is_shared else {}
    audits = scenario.expect.nothing_lost or scenario.expect.nothing_applied_twice
    with ExitStack() as stack:
        with explaining_os_errors(f"Port {port} cannot be used"):
            proxy = stack.enter_context(RecordingProxy(str(router.endpoint), port, gate.before_request))
        threading.Thread(target=proxy.serve_forever, args=(POLL_S,), daemon=True).start()
        stack.callback(proxy.shutdown)
        stack.callback(gate.opened.set)  # after an error, release the requests that the gate still holds

        def goes_on() -> bool:
            """Release the program's first request, and return whether the program still runs."""
            gate.opened.set()
            if proxy.recorded_bytes > RECORDED_BYTES_MAX:
                raise CommandError(f"The program sent over {RECORDED_BYTES_MAX >> 20} MiB; shorten the scenario.")
            return program.poll() is None

        region = experiment.status.region
        with running_program(command, proxy.endpoint, region, variables, dynamodb_only=dynamodb_only) as program:
            gate.await_first_request(program, proxy.endpoint)
            if is_shared:
                check_faults(scenario, experiment, sorted(gate.tables), more_may_come=True)
            starts = read_starts(router, sorted(gate.tables)) if is_shared and audits else {}
            experiment.begin(lambda: f"Requests: {len(proxy.requests)}.")
            timeline.follow(goes_on)
            _await_open_calls(program, proxy, timeline.ended)
            exit_code = program.poll()
            stopped = time.monotonic()
        if is_shared:
            experiment.check_recovery()
        experiment.end()
        tables = dict(read_results(router, calls_of(proxy.history()), starts, is_shared=is_shared)) if audits else {}
        requests = proxy.history()  # after the reads, so that it has every write that they saw
    calls = calls_of(requests)
    items = audit(calls, tables, chronicle.began) if audits else ItemAudit()
    if exit_code is None:  # the program had to be killed, so do not count the requests that this cut off
        requests = [each for each in requests if each.ended <= stopped]
    _count_traffic(chronicle, requests, calls)
    run = ScenarioRun(scenario, chronicle.began, timeline.ended, exit_code, timeline.spans, requests, calls, items)
    experiment.checks += checks_of(run)


def _credentials_for(router: RouterClient) -> dict[str, str]:
    """Return the credential variables for the program.

    It gets the user's secret only if the cluster checks signatures, because the key is then the cluster's, not AWS's.
    """
    with closing(RouterClient(router.endpoint, {"AWS_ACCESS_KEY_ID": ""})) as unsigned:
        try:
            unsigned.call("ListTables", Limit=1)
        except ApiError as error:
            if error.type not in UNSIGNED:
                raise
            names = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
            return {name: os.environ[name] for name in names if name in os.environ}
    return {"AWS_ACCESS_KEY_ID": os.environ.get("AWS_ACCESS_KEY_ID") or "any"}  # with --isolate, it chooses the tables


def _count_traffic(chronicle: Chronicle, requests: list[SeenRequest], calls: list[list[CallAttempt]]) -> None:
    for each in requests:
        chronicle.traffic.count_request(each.ended - chronicle.began, each.error, is_retry=each.retry)
    for call in calls:
        if call[0].began >= chronicle.began:
            chronicle.traffic.count_call(call[0].began - chronicle.began, call[-1].ended - call[0].began)


class _RequestGate:
    """A gate that holds the program's first request for items until the faults at time 0 are set.

    `tables` collects the tables that the program creates or writes.
    """

    def __init__(self) -> None:
        self.tables: set[str] = set()
        self.opened = threading.Event()
        self._requested = threading.Event()

    def before_request(self, operation: str, body: bytes) -> None:
        """Note the tables that the request changes. If it reads or writes items, wait until the gate is open."""
        with suppress(ApiError, LookupError, TypeError, AttributeError):  # the cluster will refuse a malformed one
            # `seen` only parses the request here, so it gets no times and no reply.
            for attempt in seen(0, 0, operation, body, None).attempts:
                self.tables |= attempt.changed_tables
        # Only operations on items have `members`, a function that lists the items of a request.
        if operation in DYNAMODB.specs and DYNAMODB.specs[operation].members:
            self._requested.set()
            self.opened.wait()

    def await_first_request(self, program: subprocess.Popen[bytes], endpoint: str) -> None:
        """Wait for the first request for items. Raises CommandError if the program ends or takes too long."""
        deadline = time.monotonic() + FIRST_REQUEST_S
        while not self._requested.wait(POLL_S):
            code = program.poll()
            if code is not None or time.monotonic() > deadline:
                what = f"ran for {FIRST_REQUEST_S:g} s" if code is None else how_it_ended(code)
                raise CommandError(
                    f"The program {what} and read or wrote no item at {endpoint}. It must create its tables, and take "
                    "its endpoint from AWS_ENDPOINT_URL or use the one that --port sets.",
                    code=1,
                )


def _await_open_calls(program: subprocess.Popen[bytes], proxy: RecordingProxy, began_before: float) -> None:
    """Give the program up to `GRACE_S` to retry the failed calls that it began before `began_before`."""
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
    """Run the program during the block, and end its process group afterwards.

    Unless `dynamodb_only`, the user's AWS variables are removed, so that they cannot give a program that ignores the
    endpoint access to AWS. The user's profiles keep their names, and have dummy keys.
    """
    inherited = dict(os.environ)
    if not dynamodb_only:
        inherited = {name: value for name, value in inherited.items() if not name.startswith("AWS_") or name in _KEPT}
        variables = {"AWS_ENDPOINT_URL": endpoint, **variables}
    with temporary_folder() as folder:
        profiles = write_dummy_profiles(folder, os.environ, region)
        environment = dummy_environment(inherited, endpoint, region, {**profiles, **variables})
        with _process_group(command, environment, stdout) as program:
            yield program


@contextmanager
def _process_group(
    command: Sequence[str], environment: Mapping[str, str], stdout: int | None
) -> Iterator[subprocess.Popen[bytes]]:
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
