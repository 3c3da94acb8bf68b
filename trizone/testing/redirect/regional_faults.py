"""Implements `trizone.faults.Faults` for a suite that is redirected to the test server.

That server has a cluster for each region that the application uses, so each fault must find its region. It is then
sent as a command to the server's process.
"""

from __future__ import annotations

from json import dumps
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from trizone import faults
from trizone.faults import FaultError, Faults
from trizone.testing.redirect.run import SuiteRun

if TYPE_CHECKING:
    from trizone.faults import FaultStatus


class RegionalFaults(Faults):
    """Faults that are set in `region`, or else where their table is, or else where the latest request went."""

    def __init__(self, run: SuiteRun, region: str = "") -> None:
        self._run = run
        self._region = region

    def _add(self, kind: str, options: dict[str, Any]) -> int:
        """Set a fault, and return its id. Raises FaultError."""
        try:
            fault = dumps([kind, options], default=float)
        except (TypeError, ValueError):
            raise FaultError("The options of a fault must be numbers or texts.") from None
        self._run.tables.keeps_faults = True  # a reset must now keep the clusters, or their faults would be lost
        found = self._run.region_of(str(options.get("table") or ""))
        return int(self._call("add_fault", region=self._region or found, fault=fault))

    def _request(self, method: str, id_: int | None) -> list[FaultStatus]:
        """List (GET) or end (DELETE) one fault, or all if `id_` is None. Return their statuses."""
        regions = [self._region or self._run.region_of()]
        if id_ is None and not self._region:  # ask every region in use
            regions = self._run.process.call("regions", table="")
        replies = (self._call("faults", region=region, method=method, id_=id_) for region in regions)
        return [self._status(members) for reply in replies for members in reply]

    def _call(self, command: str, **arguments: object) -> Any:
        try:
            return self._run.process.call(command, **arguments)
        except ValueError as error:
            raise FaultError(str(error)) from None

    def _status(self, members: dict[str, Any]) -> Any:
        """Return a `FaultStatus`, or an object with its attributes in a project that has no Trizone."""
        fields = dict(members)
        if self._run.process.outside:
            fields["fault"] = SimpleNamespace(**members["fault"])
            return SimpleNamespace(**fields)
        fields["fault"] = faults.Fault(**members["fault"])
        return faults.FaultStatus(**fields)
