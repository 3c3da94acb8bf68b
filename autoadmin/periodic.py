"""Runs the leader's periodic catalog changes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial

from trizone.autoadmin.admission.service import Admission
from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.executor import Control, Make
from trizone.autoadmin.scaling import PeakTracker, Units, with_scaled_tables
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.settings import AutoAdminSettings

INTERVAL_S, INTERVAL_MAX_S = 1.0, 4.0
PAUSES = 100
"""With many tables the interval grows to this multiple of the time that the tasks compute."""


async def run_periodically(control: Control, adoption: Adoption, clock: Clock, tasks: Sequence[Make]) -> None:
    """Give each task one turn per interval while this member leads, until cancelled."""
    spent = 0.0

    def timed(make: Make, catalog: Catalog) -> CatalogChange | None:
        nonlocal spent
        began = clock.boottime()
        change = make(catalog)
        spent += clock.boottime() - began
        return change

    while True:
        await asyncio.sleep(min(max(INTERVAL_S, PAUSES * spent), INTERVAL_MAX_S))
        spent = 0.0
        for make in tasks:
            if control.serving and not adoption.needed:
                await control.attempt(partial(timed, make))


def capacity_tasks(admission: Admission, settings: AutoAdminSettings, clock: Clock) -> list[Make]:
    """Auto scaling and warm throughput, by the consumption that `admission` measures."""
    peaks = PeakTracker(settings.warm_throughput_delay)

    def minutes(table: int) -> list[Units]:
        return admission.consumption.minutes(table, clock.boottime())

    return [
        lambda _: admission.expire(),
        lambda catalog: with_scaled_tables(catalog, settings.region, minutes, clock.wall()),
        lambda catalog: peaks.change(catalog, admission.consumption.peak, clock.boottime()),
    ]
