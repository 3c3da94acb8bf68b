"""Faults for a suite whose application chooses the region."""

from __future__ import annotations

from typing import Any

from trizone.faults import FaultHandle, Faults, FaultStatus
from trizone.suites.run import SuiteRun


class RegionalFaults(Faults):
    """Sets each fault in `region`, or else where its table is, or else where the latest request went."""

    def __init__(self, run: SuiteRun, region: str = "") -> None:
        self._run = run
        self._region = region

    def add(self, kind: str, **options: Any) -> FaultHandle:
        """Set a fault by the name that the command line uses."""
        self._run.tables.keeps_faults = True
        found = self._run.region_of(str(options.get("table") or ""))  # this also tells the server the account
        return self._in(self._region or found).add(kind, **options)

    def _request(self, method: str, id_: int | None) -> list[FaultStatus]:
        regions = [self._region or self._run.region_of()]
        if id_ is None and not self._region:
            regions = self._run.process.call("regions", table="")
        return [status for region in regions for status in self._in(region)._request(method, id_)]

    def _in(self, region: str) -> Faults:
        return Faults(self._run.process.endpoint, ("any", "any"), region)
