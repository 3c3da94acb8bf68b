"""Orders the reruns that show whether one write takes part in a race. Pure.

The first rerun pauses the test's call before the write, and makes the same call again. That second call runs the
application's own code, so it also shows whether a lock or a condition protects the window. Only if none does are other
rivals tried, which the server makes without regard to locks. If nothing is confirmed, the calls that may be at a
limit get a second call too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Final

from trizone.testing.check.model import (
    FAILED_WRITE,
    RIVAL_WRITE,
    Exchange,
    RecordedRun,
    SiteFinding,
    SiteVerdict,
    Trial,
    position_of,
)
from trizone.testing.check.races.outcomes import TwoCalls, judge_failed_write, judge_rival_write, judge_second_call
from trizone.testing.check.races.rivals import KnownWrites
from trizone.testing.check.races.windows import RaceWindow, items_read
from trizone.testing.check.targets import SiteTarget, WaitingTrial

EXPERIMENTS_MAX: Final = 3
"""How many tests are tried for one site. As many calls at a limit may follow."""
CHANGED: Final = "its requests changed in the rerun"
NOT_REPEATABLE: Final = "the call cannot be made a second time, or fails in another thread"


class RaceExperiments:
    """The search for races. `rerun` runs a trial's test with that trial."""

    def __init__(self, rerun: Callable[[Trial], RecordedRun], writes: KnownWrites) -> None:
        self._rerun = rerun
        self._writes = writes
        self._tried: set[Trial] = set()

    def examine(self, target: SiteTarget) -> None:
        """Try the target's write, and note the results in its routes."""
        self._try_different_uses(target)
        self._try_limits(target)
        for route in target.routes:
            route.waiting = []

    def _try_different_uses(self, target: SiteTarget) -> None:
        tried: set[tuple[object, ...]] = set()
        for _ in range(EXPERIMENTS_MAX):
            usual = (each for each in target.waiting if not each.trial.is_at_limit)
            waiting = next((each for each in usual if _use(each) not in tried), None)
            if waiting is None:
                break
            if not self._try(waiting):
                continue
            # With other data, another test may confirm what is only possible in this one.
            if waiting.route.finding is None or not any(each.changes for each in waiting.exchange.effects):
                tried.add(_use(waiting))

    def _try_limits(self, target: SiteTarget) -> None:
        for _ in range(EXPERIMENTS_MAX):
            at_limit = (each for each in target.waiting if each.trial.is_at_limit)
            waiting = next(
                (each for each in at_limit if replace(each.trial, is_at_limit=False) not in self._tried), None
            )
            if waiting is None:
                break
            self._try(waiting)

    def _try(self, waiting: WaitingTrial) -> bool:
        """Run a trial with its rivals, and return whether the call could be made a second time."""
        route = waiting.route
        route.waiting = [each for each in route.waiting if each is not waiting]
        self._tried.add(waiting.trial)
        calls = TwoCalls.of(self._rerun(waiting.trial))
        if calls is None or not calls.is_repeatable:
            route.failure = CHANGED if calls is None else NOT_REPEATABLE
            return False
        route.exercised += 1
        for trial, verdict in self._verdicts(waiting.trial, calls):
            if verdict is not None:
                route.note(SiteFinding(trial, waiting.exchange, verdict, output=""))
                if verdict.is_confirmed:
                    break
        return True

    def _verdicts(self, trial: Trial, calls: TwoCalls) -> Iterator[tuple[Trial, SiteVerdict | None]]:
        """Yield a verdict for each rival, and make the reruns for it only when it is asked for."""
        if trial.fault == FAILED_WRITE:
            yield trial, judge_failed_write(calls, trial.refused)
            return
        window = calls.window
        if window is None:
            return
        if calls.is_protected:
            for read in _reads_before_the_guard(calls, window):
                yield trial, self._after_read(trial, trial.aimed_at(calls.run, read))
            return
        yield trial, self._against_second_call(trial, calls, window)
        if trial.is_at_limit:
            return  # a limit does not matter to the other rivals
        # The second call has found the item as the first had read it, so its effect is the undisturbed one.
        effect = calls.effect_of_second(window.key)
        if effect is None or window.key not in items_read(window.read):
            return
        for rival in self._writes.rivals(window.write, effect):
            at_read = replace(rival, position=items_read(window.read).index(window.key))
            at_write = replace(rival, position=window.write.keys.index(window.key))
            between = replace(trial, fault=RIVAL_WRITE, rival=at_write)
            serial = TwoCalls.of(self._rerun(replace(between, rival=at_read).aimed_at(calls.run, window.read)))
            if serial is None or serial.undoes_rival:
                continue  # the call overwrites it in any order, as an upsert does
            overlapping = TwoCalls.of(self._rerun(between))
            yield between, judge_rival_write(rival, overlapping, serial) if overlapping else None

    def _after_read(self, trial: Trial, at_read: Trial) -> SiteVerdict | None:
        """Make the second call just after a read, instead of just before the write."""
        calls = TwoCalls.of(self._rerun(replace(trial, after_read=at_read)))
        if calls is None or calls.window is None or calls.is_protected:
            return None
        return self._against_second_call(trial, calls, calls.window)

    def _against_second_call(self, trial: Trial, overlapping: TwoCalls, window: RaceWindow) -> SiteVerdict | None:
        """Compare the overlapping calls with two calls in turn."""
        in_turn = trial.aimed_at(overlapping.run, overlapping.first[0])
        serial = TwoCalls.of(self._rerun(in_turn))
        verdict = judge_second_call(window, overlapping, serial) if serial else None
        if verdict is None or serial is None or serial.write_stacks != overlapping.write_stacks:
            return verdict
        # Only values differ. A clock or chance may have changed them, but would not do so twice in the same way.
        again = TwoCalls.of(self._rerun(in_turn))
        repeated = judge_second_call(window, overlapping, again) if again else None
        return verdict if repeated and repeated.symptom == verdict.symptom else None


def _reads_before_the_guard(guarded: TwoCalls, window: RaceWindow) -> list[Exchange]:
    """Return the reads that may be unprotected, since the code may take its lock or read its version only later."""
    run = guarded.run
    between = run.exchanges[position_of(run, window.read) + 1 : position_of(run, window.write)]
    own = [each for each in between if not each.origin.is_second_call]
    later_reads = [each for each in own if window.key in items_read(each)]
    if run.second_call == "blocked":
        return [window.read, *later_reads[-1:]]
    return [window.read] if later_reads or any(each.condition == "other" for each in own) else []


def _use(waiting: WaitingTrial) -> tuple[object, ...]:
    """Return what makes trials of one write differ: creating or changing an item, the condition, and the caller."""
    write = waiting.exchange
    if waiting.trial.fault == FAILED_WRITE:
        return (FAILED_WRITE,)
    effects = frozenset((bool(each.before), bool(each.changes)) for each in write.effects)
    direct_caller = waiting.route.places[waiting.route.depth + 1 :][:1]
    return effects, write.condition, direct_caller
