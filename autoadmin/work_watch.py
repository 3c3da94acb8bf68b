"""Follows the cluster's long work on auto-admin's leader: jobs, backups and snapshots. Pure.

The forecasts are kept in memory, by the leader's steady clock. So they also notice a job that no router runs, and a
new leader has its own after a few steps.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.forecast import Forecast
from trizone.cluster.wire import admin_pb2


class WorkState(NamedTuple):
    """The state of one job, backup or snapshot. `fraction` is None at a moment at which it cannot be told."""

    id: str
    kind: str
    subject: str
    fraction: float | None
    note: str = ""
    stage: str = ""
    pulse: object = None
    """These two are as for `Forecast.observe`."""


def running_jobs(topology: Topology) -> Iterator[WorkState]:
    """Yield the catalog's running jobs. Once a job has all its rows, only its note shows that it moves."""
    for job_id, job in JOBS.all(topology.records).items():
        if job.running:
            fraction = job.fraction
            yield WorkState(
                job_id, job.kind, job.subject, fraction, job.note, pulse=job.note if fraction >= 1 else job.parts
            )


class WorkWatch:
    """Has a forecast for each piece of work."""

    def __init__(self) -> None:
        self._watched: dict[str, tuple[WorkState, Forecast]] = {}

    def observe(self, running: Iterable[WorkState], now: float) -> None:
        """Note the state of all running work, and forget any other."""
        before, self._watched = self._watched, {}
        for work in running:
            forecast = before[work.id][1] if work.id in before else Forecast()
            forecast.observe(now, forecast.fraction if work.fraction is None else work.fraction, work.stage, work.pulse)
            self._watched[work.id] = work, forecast

    def to_wire(self, now: float) -> list[admin_pb2.WorkProgress]:
        """Return the work as the status and waiting commands see it."""
        return [
            admin_pb2.WorkProgress(
                id=work.id,
                kind=work.kind,
                subject=work.subject,
                fraction=forecast.fraction,
                remaining_s=forecast.remaining_s(now),
                stalled_s=forecast.stalled_s(now),
                note=work.note,
            )
            for work, forecast in self._watched.values()
        ]
