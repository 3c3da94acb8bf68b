"""Watches a running cluster while the caller injects faults, and collects the checks for a report.

A cluster is *whole* if all its processes answer and all its partitions are healthy. Typical use:

    with Experiment(endpoint) as experiment, experiment.workload(Expectations()):
        with experiment.chronicle.fault("pull the plug"):
            ...
        experiment.await_recovery()
    exit_code = publish(experiment.report("name", "description"), Path("report.html"))
"""

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from types import TracebackType
from typing import Self

from trizone.cluster.clients.survey import QUICK_PATH
from trizone.errors import ClientError, CommandError
from trizone.scenario.checks import ScenarioCheck
from trizone.scenario.chronicle import Chronicle
from trizone.scenario.definition import Expectations
from trizone.scenario.health import StatusChanges, describe_lagging_replica, health_problem
from trizone.scenario.lease import FaultLease
from trizone.scenario.report import RunReport
from trizone.scenario.threads import RepeatingThread
from trizone.scenario.workload.driver import BuiltInWorkload
from trizone.scenario.workload.tables import WorkloadTables, own_tables, remove_leftovers
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import Endpoint

RECOVERY_TIMEOUT_S = 120.0
SETTLING_TIMEOUT_S = 5.0
"""How long to wait for a healthy cluster at the start, because a new table may have no leader yet."""
PROGRESS_INTERVAL_S = 5.0
STATUS_INTERVAL_S = 0.25
PARTITIONS_PER_S = 500
"""A cluster with many partitions is asked for its status less often."""


class Experiment:
    """One run on a cluster. Entering raises CommandError or ClientError unless the cluster is whole and allows faults.

    The caller sets faults through `lease` or by its own means, records them in `chronicle`, and may add to `checks`.
    `cluster` and `router` are clients, and `status` is the cluster's status at the start. `variables` override the AWS
    environment variables.

    The lease ends its faults if this process dies. Entering also deletes the tables that killed runs have left.
    """

    def __init__(self, endpoint: Endpoint, variables: Mapping[str, str] = {}) -> None:
        self.cluster = connect(endpoint, variables)
        self.chronicle = Chronicle()
        self.checks: list[ScenarioCheck] = []
        self._changes = StatusChanges()
        self._threads: list[RepeatingThread] = []
        self._seconds = 0.0

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            self.router = stack.enter_context(self.cluster.api())
            self.lease = stack.enter_context(FaultLease(self.router))
            if ailment := self.await_recovery(SETTLING_TIMEOUT_S):
                raise CommandError(f"The cluster is degraded: {ailment}. See trizone status and trizone fault list.")
            self.status = self.cluster.status()
            remove_leftovers(self.router, self.lease, self.status.region, self.chronicle.say)
            self._stack = stack.pop_all()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        for thread in self._threads:
            thread.stop()
        if isinstance(error, KeyboardInterrupt):
            self.chronicle.say("The run was interrupted, so it has no verdict and no report.")
        self._stack.__exit__(kind, error, traceback)

    @contextmanager
    def workload(
        self, expect: Expectations, prepare: Callable[[WorkloadTables], None] = lambda _: None
    ) -> Iterator[WorkloadTables]:
        """Run the built-in workload during the block and the recovery from it, and add its checks.

        `prepare` gets its tables before the clients start. They are deleted at the end.
        """
        with own_tables(self.router, self.lease, self.status.region, self.chronicle.say) as tables:
            prepare(tables)
            self.await_recovery()
            self.begin(self.chronicle.traffic.totals)
            with BuiltInWorkload(self.router, tables, self.chronicle) as workload:
                yield tables
                with suppress(ClientError):  # the check of the recovery reports it
                    self.lease.clear()
                self.check_recovery()
                workload.finish()
                self.end()
                self.chronicle.say("Checking the data.")
                self.checks[:0] = workload.checks(expect)  # they come first in the report

    def begin(self, progress: Callable[[], str]) -> None:
        """Start the run's clock, watch the status, and print `progress` now and then. `workload` does this itself."""
        self._watch()  # the baseline with which later statuses are compared
        self.chronicle.began = time.monotonic()
        self.chronicle.say(f"The run begins on {self.router.endpoint}.")
        self._threads = [
            RepeatingThread(self._watch, max(STATUS_INTERVAL_S, len(self.status.partitions) / PARTITIONS_PER_S)),
            RepeatingThread(lambda: self.chronicle.say(progress()), PROGRESS_INTERVAL_S),
        ]

    def end(self) -> None:
        """Stop the threads that `begin` started, and record the run's duration."""
        for thread in self._threads:
            thread.finish()
        self._watch()
        self._seconds = self.chronicle.now()

    def await_recovery(self, timeout_s: float = RECOVERY_TIMEOUT_S) -> str:
        """Wait until the cluster is whole and its replicas have caught up. Return "", or on timeout what is wrong."""
        deadline = time.monotonic() + timeout_s
        first_whole = None  # the first healthy status; replicas must reach its log positions, a target that stays fixed
        while True:
            try:
                status = self.cluster.status()
                ailment = health_problem(status)
                if not ailment:
                    first_whole = first_whole or status
                    ailment = describe_lagging_replica(status, first_whole)
            except ClientError as error:
                ailment = str(error).rstrip(".")
            if not ailment or time.monotonic() > deadline:
                return ailment
            time.sleep(STATUS_INTERVAL_S)

    def check_recovery(self) -> None:
        """Wait for the recovery, and add a check of it."""
        ailment = self.await_recovery()
        observed = f"after {RECOVERY_TIMEOUT_S:g} s, {ailment}" if ailment else "every replica has caught up"
        self.checks.append(ScenarioCheck("recovery", not ailment, "the cluster becomes whole", observed))

    def report(self, name: str, description: str) -> RunReport:
        """Return the report. Call this after the run has ended."""
        return RunReport(name, description, str(self.router.endpoint), self._seconds, self.checks, self.chronicle)

    def _watch(self) -> None:
        """Fetch the cluster's status, and record its changes as events."""
        asked = self.chronicle.now()
        with suppress(ClientError):  # the clients' errors show that no router answers
            for at, kind, text in self._changes.events(self.cluster.status(QUICK_PATH), asked):
                self.chronicle.mark(kind, text, at)
