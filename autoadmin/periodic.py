"""Runs the leader's periodic catalog changes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from trizone.autoadmin.admission.service import Admission
from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.executor import Control, Make
from trizone.autoadmin.scaling import PeakTracker, Units, with_scaled_tables
from trizone.cluster.clock import Clock
from trizone.cluster.settings import AutoAdminSettings

INTERVAL_S = 1.0


async def run_periodically(control: Control, adoption: Adoption, tasks: Sequence[Make]) -> None:
    """Give each task one turn per interval while this member leads, until cancelled."""
    while True:
        await asyncio.sleep(INTERVAL_S)
        for make in tasks:
            if control.serving and not adoption.needed:
                await control.attempt(make)


def capacity_tasks(admission: Admission, settings: AutoAdminSettings, clock: Clock) -> list[Make]:
    """Auto scaling and warm throughput, by the consumption that `admission` measures."""
    peaks = PeakTracker(settings.warm_throughput_delay)

    def minutes(table: int) -> list[Units]:
        return admission.consumption.minutes(table, clock.boottime())

    return [
        lambda catalog: with_scaled_tables(catalog, settings.region, minutes, clock.wall()),
        lambda catalog: peaks.change(catalog, admission.consumption.peak, clock.boottime()),
    ]
