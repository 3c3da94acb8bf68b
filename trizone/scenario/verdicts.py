"""Checks the record of a program's run against the scenario's expectations.

A *call* is the list of attempts at one request. It is *abandoned* if its last attempt still needed a retry.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from trizone.operator_tools.launcher.supervisor import how_it_ended
from trizone.scenario.checks import ScenarioCheck
from trizone.scenario.chronicle import FaultSpan
from trizone.scenario.definition import Scenario
from trizone.scenario.durability import ItemAudit
from trizone.scenario.history import CallAttempt, SeenRequest
from trizone.toolkit.terminal.text import counted


@dataclass
class ScenarioRun:
    """The record of a program's run, with times in monotonic seconds.

    The timeline of faults runs from `began` to `ended`; the program may have run longer to finish its retries.
    `exit_code` is None if it had to be stopped.
    """

    scenario: Scenario
    began: float
    ended: float
    exit_code: int | None
    faults: list[FaultSpan]
    requests: list[SeenRequest]
    calls: list[list[CallAttempt]]
    items: ItemAudit


def checks_of(run: ScenarioRun) -> Iterator[ScenarioCheck]:
    """Yield the checks of the program's exit code, of the faults, and of each expectation.

    A run that tests nothing fails: every fault must take effect while the program runs, and the program must make the
    requests that are checked. A program that was still running at the end has not failed.
    """
    expect = run.scenario.expect
    ending = "ran until the end" if run.exit_code is None else how_it_ended(run.exit_code)
    yield ScenarioCheck("program", not run.exit_code, "the program does not fail", f"it {ending}")
    yield check_faults_took_effect("program", run.scenario, run.faults)
    calls = [call for call in run.calls if call[0].began <= run.ended]
    for access, limit in (("write", expect.write_pause_under), ("read", expect.read_pause_under)):
        if limit is not None:
            # A pause is a call's duration, with its retries. Without calls, `default=limit` makes the check fail.
            waits = [call[-1].ended - call[0].began for call in calls if call[0].access == access]
            observed = f"the longest of {len(waits)} took {max(waits):.2f} s" if waits else f"it made no {access}s"
            yield ScenarioCheck(
                f"{access}_pause", max(waits, default=limit) < limit, f"{access}s pause under {limit:g} s", observed
            )
    if expect.abandoned_max is not None:
        abandoned = [call[0].operation for call in calls if call[-1].failed]
        observed = f"{len(abandoned)} of {len(calls)}" + (f", first a {abandoned[0]}" if abandoned else "")
        expected = f"at most {counted(expect.abandoned_max, 'call')} abandoned"
        yield ScenarioCheck("abandoned", len(abandoned) <= expect.abandoned_max, expected, observed)
    if expect.nothing_lost:
        yield _item_check("lost_writes", "nothing acknowledged is lost", run.items.lost, run.items)
    if expect.nothing_applied_twice:
        yield _item_check("doubled_writes", "nothing is applied twice", run.items.repeated, run.items)


def check_faults_took_effect(client: str, scenario: Scenario, spans: list[FaultSpan]) -> ScenarioCheck:
    """Check that each fault was set, lasted as long as it should, and affected a request if it acts on requests."""
    # `spans` records the faults that were started, in the timeline's order, so any further ones never began.
    # `hits` counts the affected requests, and is None for a fault that does not act on requests.
    missed = [f"{each.label}: {each.problem}" for each in spans if each.problem]
    missed += [f"no request matched {each.label}" for each in spans if each.hits == 0]
    missed += [f"it ended before {each.fault}" for each in scenario.timeline[len(spans) :]]
    observed = missed[0] if missed else counted(len(spans), "fault")
    return ScenarioCheck("faults", not missed, f"the {client} meets every fault", observed)


def _item_check(name: str, expected: str, wrong: list[str], items: ItemAudit) -> ScenarioCheck:
    """Return a check that fails if an item is `wrong`.

    Otherwise it is undecided (None) if an item's initial value is unknown, and passes only if some item was checked.
    """
    observed = f"{counted(items.checked, 'item')} checked"
    if wrong:
        observed += f", {len(wrong)} wrong, first {wrong[0]}"
    if items.unchecked:
        observed += f"; {counted(items.unchecked, 'write')} could not be checked"
    if items.unknown_start:
        observed += f"; {counted(items.unknown_start, 'updated item')} may be older than the run"
        observed += ", so let the program put each first, or create a new table"
    passed = None if items.unknown_start and not wrong else items.checked > 0 and not wrong
    proofs = tuple("\n".join([each, *items.proofs[each]]) for each in wrong if each in items.proofs)
    return ScenarioCheck(name, passed, expected, observed, proofs)
