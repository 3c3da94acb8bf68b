"""Chooses a few trials for each site and behaviour, has them run, and collects the findings. Pure.

A target is one behaviour of DynamoDB at one call site. A trial reruns one test with a fault that causes that behaviour
there. It is judged against undisturbed runs of the same test before and after it. The run after it is made only if the
trial looks suspicious.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from itertools import count, islice
from typing import Final, NamedTuple, TypeAlias

from trizone.testing.check.candidates import candidates
from trizone.testing.check.case import Case
from trizone.testing.check.model import CallSite, Kind, RecordedRun, SiteFinding, Trial
from trizone.testing.check.verdicts import judge

KEPT_TRIALS: Final = 6
"""How many trials are kept for each target. Those beyond `Runner.trials` replace trials that cannot be judged."""

Plan: TypeAlias = Mapping[str, Trial | None]
"""The tests to run, each with its trial, or with None to run it undisturbed."""


class Runner(NamedTuple):
    """A way to rerun tests. `run` may leave unfinished tests out of its result, but must return at least one."""

    run: Callable[[Plan], Mapping[str, RecordedRun]]
    at_once: int
    """How many tests one call should have."""
    trials: int
    """How many trials a site and behaviour gets."""
    repeats: int
    """How often in a row a batch is left partly unprocessed. Correct code may give up after three attempts, so only a
    runner that sees what the application returns or raises should ask for more than 2."""


@dataclass
class SiteTarget:
    """One behaviour at one site, and what has become of it. `reason` says why it is not exercised, if it is not."""

    kind: Kind
    site: CallSite
    reason: str = ""
    exercised: int = 0
    """How many trials have injected their fault."""
    finding: SiteFinding | None = None
    waiting: list[tuple[tuple[int, ...], Trial]] = field(default_factory=list)
    """The trials that are still to run, as pairs of rank and trial. The lowest rank runs first."""
    is_paused: bool = False
    """Whether further trials wait, because the next undisturbed run is likely to confirm a finding."""


class _Unjudged(NamedTuple):
    """A suspicious trial that still needs the undisturbed run after it."""

    target: SiteTarget
    trial: Trial
    run: RecordedRun
    before: RecordedRun


class TrialSearch:
    """The scheduler of a check's reruns.

    Give it each test's first run with `learn`, and then call `run`. `targets` is valid after an interruption too.
    """

    def __init__(self) -> None:
        self.targets: dict[tuple[Kind, CallSite], SiteTarget] = {}
        self.sites: set[CallSite] = set()
        self.reruns = 0
        self.is_finished = False
        self._undisturbed: dict[str, RecordedRun] = {}  # the latest of each test
        self._offers = Counter[tuple[Kind, CallSite, str]]()  # a target's candidates, by test function and by usage
        self._deciding: set[tuple[CallSite, str]] = set()  # the reads after which a function writes; see `candidates`
        self._order = count()
        self._unjudged: list[_Unjudged] = []

    def learn(self, test: str, run: RecordedRun, *, is_comparable: bool) -> None:
        """Note a test's sites. Unless the run `is_comparable` with later ones, the test is run again before a trial."""
        self.sites.update(each.site for each in run.exchanges if each.site is not None)
        if is_comparable:
            self._undisturbed[test] = run
        for each in sorted(candidates(test, run, self._deciding), key=lambda each: -each.score):
            target = self.targets.setdefault((each.kind, each.site), SiteTarget(each.kind, each.site))
            target.reason = target.reason or each.reason
            if each.trial is not None:
                # Rank the trials for variety. A usage is the function that the test calls plus the request's
                # expression. New usages come first, since the site may be a wrapper whose callers read the reply.
                # Then new test functions come before further requests or parameters of a known one.
                family = (each.kind, each.site, test.partition("[")[0])  # the test without its parameters
                usage = (each.kind, each.site, f"<{each.usage}>")
                self._offers.update((family, usage))
                rank = (self._offers[usage] > 1, self._offers[family], -each.score, next(self._order))
                target.waiting.append((rank, each.trial))
                target.waiting = sorted(target.waiting)[:KEPT_TRIALS]

    def run(self, runner: Runner, on_progress: Callable[[int, int], None]) -> None:
        """Run trials and undisturbed runs until every target is judged. Call `on_progress(done, total)` meanwhile."""
        total = sum(1 for each in self.targets.values() if each.waiting)
        while True:
            unfinished = [each for each in self.targets.values() if each.waiting and each.exercised < runner.trials]
            ready = [each for each in unfinished if not each.is_paused]
            if runner.at_once > 1 and all(each.exercised for each in ready):
                ready = []  # a run of many tests is slow, so start one only if some target has had no trial yet
            on_progress(total - len(ready), total)
            # When reruns are single tests, confirm a likely finding before starting further trials.
            judges_first = runner.at_once == 1 and any(each.target.is_paused for each in self._unjudged)
            chosen = {} if judges_first else _choose(ready, runner)
            if chosen:
                self._try(chosen, runner)
            elif self._unjudged:
                self._judge(runner)
            else:
                self.is_finished = True
                return

    def _try(self, chosen: Mapping[str, SiteTarget], runner: Runner) -> None:
        """Run one trial in each chosen test. If some tests have no undisturbed run yet, make only those runs."""
        if unknown := [test for test in chosen if test not in self._undisturbed]:
            self._undisturbed |= self._rerun(runner, dict.fromkeys(unknown))
            return
        trials = {}
        for test, target in chosen.items():
            trials[test] = next(trial for _, trial in target.waiting if trial.test == test)
        plan = {test: replace(trial, repeats=runner.repeats) for test, trial in trials.items()}
        plan = {test: trial for test, trial in plan.items() if self._undisturbed[test].outcome == "passed"}
        runs = self._rerun(runner, plan) if plan else {}
        for test, target in chosen.items():
            if test in plan and test not in runs:
                continue  # the runner has not finished it, so the trial keeps waiting
            target.waiting = [(rank, trial) for rank, trial in target.waiting if trial is not trials[test]]
            if test not in plan:
                target.reason = "its tests fail when they run again"
            elif not any(each.fault for each in runs[test].exchanges):
                is_stale = target.kind == "stale-read"
                target.reason = "the lag changed no answer" if is_stale else "its requests changed in the rerun"
            else:
                before = self._undisturbed[test]
                target.exercised += 1
                case = Case(plan[test], runs[test], before, before)  # provisional: one run serves as both controls
                likely = judge(case)
                target.is_paused |= likely is not None and likely.is_confirmed
                if likely or case.has_changed or (case.has_other_result and target.kind != "stale-read"):
                    self._unjudged.append(_Unjudged(target, plan[test], runs[test], before))

    def _judge(self, runner: Runner) -> None:
        """Run the tests of unjudged trials once more, undisturbed, and judge those trials."""
        paused_first = sorted(self._unjudged, key=lambda each: not each.target.is_paused)
        tests = dict.fromkeys(each.trial.test for each in paused_first)
        runs = self._rerun(runner, dict.fromkeys(islice(tests, runner.at_once)))
        self._undisturbed |= runs
        due = [each for each in self._unjudged if each.trial.test in runs]
        self._unjudged = [each for each in self._unjudged if each.trial.test not in runs]
        for target, trial, run, before in due:
            after = runs[trial.test]
            target.is_paused = False
            if after.outcome != "passed":
                target.exercised -= 1
                target.reason = "its tests fail when they run again"
                continue
            case = Case(trial, run, before, after)
            verdict = judge(case)
            known = target.finding
            if verdict and (known is None or (verdict.is_confirmed and not known.verdict.is_confirmed)):
                target.finding = SiteFinding(trial, case.hit, verdict, run.output)
            if target.finding and target.finding.verdict.is_confirmed:
                target.waiting = []

    def _rerun(self, runner: Runner, plan: Plan) -> Mapping[str, RecordedRun]:
        runs = runner.run(plan)
        self.reruns += len(runs)
        return runs


def _choose(targets: list[SiteTarget], runner: Runner) -> dict[str, SiteTarget]:
    """Give each target one test, and then a further one, while tests are free and the runner takes more."""
    chosen: dict[str, SiteTarget] = {}
    for turn in range(runner.trials):
        for target in targets:
            free = [trial.test for _, trial in target.waiting if trial.test not in chosen]
            if free and len(chosen) < runner.at_once and target.exercised + turn < runner.trials:
                chosen[free[0]] = target
    return chosen
