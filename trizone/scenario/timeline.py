"""Sets a scenario's faults at their times, and records when each ends.

A *strike* is a fault that can take replicas out of service. A *shared* cluster is one that the run did not create. On
such a cluster, the timeline pauses before it strikes another zone, until the cluster has recovered.
"""

import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from trizone.cluster.clients.survey import QUICK_PATH
from trizone.cluster.faults.model import REQUEST_KINDS, Fault
from trizone.errors import ClientError, CommandError, RefusedError
from trizone.scenario.chronicle import FaultSpan
from trizone.scenario.definition import Scenario
from trizone.scenario.experiment import Experiment
from trizone.scenario.targets import STRIKES, for_tables, in_one_zone, is_for_workload

POLL_S = 0.05


class _SetFault(NamedTuple):
    """A fault that is active in the cluster, with its entry in the report."""

    fault: Fault
    span: FaultSpan
    ids: list[int]
    """The ids that the cluster gave to the fault's copies, one for each table."""


class FaultTimeline:
    """The player of one scenario's faults. `tables` returns the workload's current tables."""

    def __init__(
        self, scenario: Scenario, experiment: Experiment, tables: Callable[[], Sequence[str]], *, is_shared: bool
    ) -> None:
        self.spans: list[FaultSpan] = []
        self.ended = 0.0
        """When the timeline ended, by `time.monotonic`."""
        self._scenario = scenario
        self._experiment = experiment
        self._chronicle = experiment.chronicle
        self._tables = tables
        self._is_shared = is_shared
        self._pending = deque(scenario.timeline)
        self._active: list[_SetFault] = []
        self._last_strike: Fault | None = None
        self._origin = 0.0
        """The monotonic time of the timeline's second 0. Each wait for recovery moves it forward."""

    def follow(self, goes_on: Callable[[], bool] = lambda: True) -> None:
        """Play the timeline until it ends or `goes_on` returns False, then clear its faults. Raises CommandError.

        `goes_on` is first called once the faults at time 0 are set.
        """
        self._origin = time.monotonic()
        while self._set_due(goes_on) and goes_on() and (self._pending or self._elapsed() < self._scenario.seconds):
            self._poll()
        self.ended = time.monotonic()
        with suppress(ClientError):
            self._experiment.lease.clear()
        self._observe()
        for each in self._active:
            each.span.problem = "the cluster did not confirm its end"
            self._chronicle.end_fault(each.span)

    def _elapsed(self) -> float:
        return time.monotonic() - self._origin

    def _set_due(self, goes_on: Callable[[], bool]) -> bool:
        """Set the faults whose time has come. Return False if the timeline must end early."""
        while self._pending and self._pending[0].at <= self._elapsed():
            at, fault = self._pending.popleft()
            if self._is_shared and fault.kind in STRIKES:
                if not (self._last_strike and in_one_zone(self._last_strike, fault, self._experiment.status)):
                    if not self._await_recovery(goes_on):
                        return False
                    self._origin = time.monotonic() - at
                self._last_strike = fault
            self._set(fault)
        return True

    def _await_recovery(self, goes_on: Callable[[], bool]) -> bool:
        """Wait until the active strikes have ended and the cluster is healthy. Return whether that happened."""
        # `Experiment.await_recovery` returns what is still wrong after the given seconds, or "" for a healthy cluster.
        if not self._is_striking() and not self._experiment.await_recovery(0.5):
            return True
        self._chronicle.mark("note", "The timeline waits for the cluster to recover.")
        deadline = time.monotonic() + self._scenario.seconds + 1  # no strike is longer
        while goes_on() and self._is_striking() and time.monotonic() < deadline:
            self._poll()
        if self._is_striking():
            return False
        if ailment := self._experiment.await_recovery():
            self._chronicle.mark("note", f"The timeline ends early: {ailment}.")
        return not ailment

    def _is_striking(self) -> bool:
        return any(each.fault.kind in STRIKES for each in self._active)

    def _set(self, fault: Fault) -> None:
        """Set a fault in the cluster, or record in its span why that failed."""
        span = self._chronicle.begin_fault(str(fault))
        self.spans.append(span)
        try:
            added = [self._experiment.lease.add(each) for each in self._copies(fault)]
        except ClientError as error:
            # Faults are validated in advance for a shared cluster. Elsewhere a refusal means a mistake in the scenario.
            if isinstance(error, RefusedError) and not self._is_shared:
                raise CommandError(f"{self._scenario.name}: {error}") from None
            span.problem = str(error)
            return
        if not added:
            span.problem = "it fits no table that was created or written; name one in the file"
            return
        # Show the cluster's version of the fault: for one on a table's leader, it names the node that was hit.
        span.label = str(replace(added[0].fault, table=fault.table))
        self._active.append(_SetFault(fault, span, [each.id for each in added]))

    def _copies(self, fault: Fault) -> list[Fault]:
        """Return the fault itself or, if it targets the workload, a copy for each table that it fits."""
        if not is_for_workload(fault, is_shared=self._is_shared):
            return [fault]
        return for_tables(fault, self._tables(), self._experiment.cluster.status(QUICK_PATH))

    def _poll(self) -> None:
        time.sleep(POLL_S)
        self._observe()

    def _observe(self) -> None:
        """Update the active faults' hit counts from the cluster, and record those that have ended."""
        if not self._active:
            return
        try:
            known = {each.id: each for each in self._experiment.lease.renew()}  # the reply lists this run's faults
        except ClientError:
            return
        for each in list(self._active):
            statuses = [known[id_] for id_ in each.ids if id_ in known]
            if len(statuses) < len(each.ids):
                each.span.problem = "it ended early, because auto-admin restarted or did not hear from this command"
            elif each.fault.kind in REQUEST_KINDS:
                each.span.hits = sum(status.hits for status in statuses)
            if not any(status.active for status in statuses):
                self._active.remove(each)
                self._chronicle.end_fault(each.span)
