"""Runs `trizone status --check`, which tells scripts by its exit code whether a cluster is healthy."""

from collections.abc import Callable
from copy import replace
from typing import Final

from trizone.errors import UnreachableError
from trizone.operator_tools.maintenance.waiting import attempts_within
from trizone.toolkit.client.findings import StatusFinding, causes_of
from trizone.toolkit.client.status_model import Status
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.text import printable

EXIT_CODES: Final = {"unavailable": 1, "degraded": 3, "warning": 3, "healthy": 0}
"""The worst state comes first."""


def check_status(read: Callable[[], list[Status]], wait_s: float, *, as_json: bool) -> int:
    """Wait until the regions that `read` returns are healthy, print any remaining causes, and return the exit code."""
    for _ in attempts_within(wait_s):
        if not (causes := _causes(read)):
            break
    causes.sort(key=lambda cause: list(EXIT_CODES).index(cause.severity))
    state = causes[0].severity if causes else "healthy"
    if as_json:
        print_json({"state": state, "causes": list(map(_members, causes))})
    else:
        print("\n".join(printable(f"{cause.severity}: {cause.line}") for cause in causes) or state)
    return EXIT_CODES[state]


def _causes(read: Callable[[], list[Status]]) -> list[StatusFinding]:
    try:
        statuses = read()
    except UnreachableError as error:
        return [StatusFinding("unavailable", "", str(error), "")]
    return [
        replace(cause, text=f"{status.region}: {cause.text}") if len(statuses) > 1 else cause
        for status in statuses
        for cause in causes_of(status)
    ]


def _members(cause: StatusFinding) -> dict[str, str]:
    """Return a cause's JSON, without empty members. Its `text` ends with the remedy, as scripts have always got it."""
    members = {"severity": cause.severity, "text": cause.line, "subject": cause.subject, "remedy": cause.remedy}
    return {name: value for name, value in members.items() if value}
