"""Runs the catalog changes that depend on time, such as job progress and auto scaling, on auto-admin's leader.

A task (`Make`) is a function from the current catalog to a change, or to None if there is nothing to do. service.py
assembles the tasks and starts the loop on every member; `Control` commits the changes.
"""

import asyncio
from collections.abc import Sequence
from functools import partial

from trizone.autoadmin.admission.service import Admission
from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.executor import Control, Make
from trizone.autoadmin.scaling import PeakTracker, Units, with_scaled_tables
from trizone.cluster.runtime.clock import Clock, Trust, knows_time
from trizone.cluster.settings import AutoAdminSettings

INTERVAL_S, INTERVAL_MAX_S = 1.0, 4.0
INTERVAL_PER_COMPUTE_TIME = 100
"""With many tables the interval grows to this multiple of the last round's compute time, up to `INTERVAL_MAX_S`."""


async def run_periodically(control: Control, adoption: Adoption, clock: Clock, tasks: Sequence[Make]) -> None:
    """Run each task once per interval and commit its change, until cancelled.

    Tasks are skipped while this member does not lead, or still has to recover a lost catalog from the storage nodes
    (`adoption.needed`), or has not compared its clock with theirs.
    """
    compute_s = 0.0

    def timed(task: Make, catalog: Catalog) -> CatalogChange | None:
        """Run the task, and add its duration to `compute_s`."""
        nonlocal compute_s
        began = clock.boottime()
        change = task(catalog)
        compute_s += clock.boottime() - began
        return change

    while True:
        await asyncio.sleep(min(max(INTERVAL_S, INTERVAL_PER_COMPUTE_TIME * compute_s), INTERVAL_MAX_S))
        compute_s = 0.0
        for task in tasks:
            if control.serving and not adoption.needed and clock.trust() is not Trust.UNCHECKED:
                await control.attempt(partial(timed, task))


def capacity_tasks(admission: Admission, settings: AutoAdminSettings, clock: Clock) -> list[Make]:
    """Return the tasks that depend on the consumption that `admission` measures.

    They expire admission's old state, record the load for placement, apply auto scaling, and raise the warm throughput
    of on-demand tables.
    """
    peaks = PeakTracker(settings.warm_throughput_delay)

    def minutes(table: int) -> list[Units]:
        """Return the table's consumption in each finished minute, oldest first."""
        return admission.consumption.minutes(table, clock.boottime())

    def scale(catalog: Catalog) -> CatalogChange | None:
        """Apply auto scaling, unless a guessed time could run the wrong scheduled actions."""
        return with_scaled_tables(catalog, settings.region, minutes, clock.wall()) if knows_time(clock) else None

    return [
        lambda _: admission.expire(),
        lambda catalog: admission.recorder.change(catalog, clock.boottime()),
        scale,
        lambda catalog: peaks.change(catalog, admission.consumption.peak, clock.boottime()),
    ]
