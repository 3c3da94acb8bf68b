"""Says why a command's reruns have not repeated its first run, so that a blind check does not look clean."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from trizone.testing.check.model import Deviation
from trizone.testing.check.report import CheckReport
from trizone.testing.server.runner_caches import active_caches, cache_advice, possible_caches
from trizone.toolkit.terminal.text import counted

_CAUSES: Final[dict[Deviation, str]] = {
    "failure": "The command fails when it runs again, perhaps because of what the first run has left behind.",
    "other-requests": "Tables or expressions differ from run to run; give the tests fixed names and a fixed seed.",
    "fewer-requests": "A cache may have replayed an earlier result, or the command skips what it has done before.",
}


def unrepeated_line(report: CheckReport, command: Sequence[str], *, is_error: bool) -> str:
    """Return the line about the sites that no rerun has reached, with the likely cause, or "" if there are none."""
    lost = {
        target.site: route.deviation for target in report.not_exercised for route in target.routes if route.deviation
    }
    if not lost:
        return ""
    ((deviation, _),) = Counter(lost.values()).most_common(1)
    cause = _CAUSES[deviation]
    if deviation == "fewer-requests":
        caches = active_caches(command, also_of_project=True) or possible_caches(command, also_of_project=True)
        cause = cache_advice(caches) if caches else cause
    problem = (
        f"the reruns did not repeat the first run's requests, which leaves {counted(len(lost), 'call site')} unchecked."
    )
    if is_error:
        return f"Error: {problem} {cause}"
    return f"Warning: {problem} {cause} With --fail-on-unrepeated, this fails the check."
