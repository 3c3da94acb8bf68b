"""Runs seeds of a scenario: `python -m tests.simulation --first 1 --count 100`. Exit code 1: a violation."""

import argparse
import faulthandler
import gc
import multiprocessing
import sys
import tempfile
import time
import traceback
from contextlib import nullcontext, suppress
from dataclasses import replace
from functools import partial
from multiprocessing.pool import IMapIterator
from pathlib import Path

from tests.simulation.cold.pages import Coldness, cold_pages
from tests.simulation.cold.scenario import draw_cold, run_cold
from tests.simulation.disasters.scenario import draw_disaster, run_disaster
from tests.simulation.harness.seeds import for_seed
from tests.simulation.harness.trace import Trace
from tests.simulation.healing.scenario import draw_healing, run_healing
from tests.simulation.identity.scenario import draw_identity, run_identity
from tests.simulation.reach.handlers import entered_in, node_handlers, record_to, report
from tests.simulation.room.scenario import draw_runaway, run_runaway
from tests.simulation.scenarios.backups import BackupsPlan, run_backups
from tests.simulation.scenarios.busy_backups import draw_busy_backups, run_busy_backups
from tests.simulation.scenarios.clocks import draw_clocks, run_clocks
from tests.simulation.scenarios.encryption import draw_encryption, run_encryption
from tests.simulation.scenarios.lazy import draw_lazy, run_lazy
from tests.simulation.scenarios.loads import draw_loads, run_loads
from tests.simulation.scenarios.overload import draw_overload, run_overload
from tests.simulation.scenarios.pauses import draw_pauses, run_pauses
from tests.simulation.scenarios.regions import RegionsPlan, run_regions
from tests.simulation.scenarios.scale import draw_scale, run_scale
from tests.simulation.scenarios.scenario import Outcome, Tally
from tests.simulation.scenarios.splits import draw_plan, run_splits
from tests.simulation.scenarios.storm import draw_storm, run_storm
from tests.simulation.scenarios.strong import draw_strong, run_strong
from tests.simulation.scenarios.triggers import draw_triggers, run_triggers
from tests.simulation.scenarios.vectors import draw_vectors, run_vectors
from tests.simulation.scenarios.zones import draw_zones, run_zones
from tests.simulation.sick.links import draw_links, run_links
from tests.simulation.sick.scenario import draw_sick, run_sick
from tests.simulation.swarm.plans import draw_swarm
from tests.simulation.swarm.scenario import run_swarm
from tests.support.scratch import scratch_space

SCENARIOS = {
    "storm": (draw_storm, run_storm),
    "pauses": (draw_pauses, run_pauses),
    "regions": (lambda _: RegionsPlan(), run_regions),
    "disaster": (draw_disaster, run_disaster),
    "healing": (draw_healing, run_healing),
    "strong": (draw_strong, run_strong),
    "splits": (draw_plan, run_splits),
    "overload": (draw_overload, run_overload),
    "triggers": (draw_triggers, run_triggers),
    "backups": (lambda _: BackupsPlan(), run_backups),
    "loads": (draw_loads, run_loads),
    "encryption": (draw_encryption, run_encryption),
    "vectors": (draw_vectors, run_vectors),
    "scale": (draw_scale, run_scale),
    "lazy": (draw_lazy, run_lazy),
    "clocks": (draw_clocks, run_clocks),
    "swarm": (draw_swarm, run_swarm),
    "identity": (draw_identity, run_identity),
    "sick": (draw_sick, run_sick),
    "zones": (draw_zones, run_zones),
    "links": (draw_links, run_links),
    "cold": (draw_cold, run_cold),
    "runaway": (draw_runaway, run_runaway),
    "busy-backups": (draw_busy_backups, run_busy_backups),
}
"""For each, the plan of a seed and the function that runs it."""
HUNG_S = 1800


def main() -> int:
    """Run the seeds asked for and print what came of them."""
    parser = argparse.ArgumentParser(prog="make sim", description=__doc__)
    parser.add_argument(
        "--scenario",
        choices=tuple(SCENARIOS),
        default="storm",
        help="one cluster, paused machines, several clusters, a strong table, many splits, overload, triggers, "
        "backups, loads, keys, vectors, "
        "size, lazy partitions, wrong clocks, short storms that aim at recovery, clones and moves, sick nodes, "
        "failing links, cold pages, distant zones, a table that fills the disks, "
        "backups under faults, or absent and restored regions",
    )
    parser.add_argument("--first", type=int, default=1, help="the first seed")
    parser.add_argument("--count", type=int, default=20, help="how many seeds")
    parser.add_argument("--seconds", type=float, help="virtual seconds of faults")
    parser.add_argument("--limit", type=float, default=1e9, help="begin no more seeds after so many real seconds")
    parser.add_argument("--workers", type=int, default=2, help="processes")
    parser.add_argument("--small-stores", action="store_true", help="no store becomes large")
    parser.add_argument("--cold", action="store_true", help="stores whose pages must be fetched")
    parser.add_argument("--trace", type=Path, metavar="FILE", help="write the first seed's trace here")
    parser.add_argument("--reached", type=Path, metavar="FILE", help="add the entered handlers to this record")
    options = parser.parse_args()
    run = _Runner(options.scenario, options.seconds, small_stores=options.small_stores, is_cold=options.cold)
    seeds = range(options.first, options.first + options.count)
    if options.trace is not None:
        outcome = run(options.first, keep_trace=True)
        options.trace.write_text(outcome.trace.text())
        return _summary([outcome], time.process_time())
    began = time.monotonic()
    with tempfile.TemporaryDirectory() as folder:
        reached = options.reached or Path(folder, "reached")
        outcomes = _sweep(run, seeds, options, reached)
        print(report(node_handlers(), entered_in(reached)))
    return _summary(outcomes, time.monotonic() - began)


def _sweep(run: _Runner, seeds: range, options: argparse.Namespace, reached: Path) -> list[Outcome]:
    outcomes = []
    reached.touch()  # a pool would replace a worker that cannot start, without end
    with multiprocessing.get_context("fork").Pool(min(options.workers, len(seeds)), _start_worker, (reached,)) as pool:
        workers = multiprocessing.active_children()
        results = pool.imap(partial(_run_before, time.time() + options.limit, run), seeds)
        for seed in seeds:
            if (outcome := _next_outcome(results, workers, seed)) is None:
                break
            outcomes.append(outcome)
            print(outcome.report() if outcome.violations else outcome, flush=True)
    return outcomes


def _next_outcome(results: IMapIterator, workers: list[multiprocessing.Process], seed: int) -> Outcome | None:
    for _ in range(HUNG_S):
        with suppress(multiprocessing.TimeoutError):
            return results.next(1)
        if not all(worker.is_alive() for worker in workers):
            sys.exit(f"A process has died in seed {seed}, or in one of the next.")
    sys.exit(f"Seed {seed} hangs.")


def _start_worker(reached: Path) -> None:
    faulthandler.enable()
    record_to(reached)
    gc.freeze()
    gc.set_threshold(50_000)  # as in the services


def _run_before(deadline: float, run: _Runner, seed: int) -> Outcome | None:
    try:
        return run(seed) if time.time() < deadline else None
    except Exception:
        return Outcome(seed, "the run has raised", [traceback.format_exc()], Tally(), Trace(), run.scenario)


class _Runner:
    """Runs of one plan, for a pool."""

    def __init__(self, scenario: str, seconds: float | None, *, small_stores: bool, is_cold: bool) -> None:
        self._is_cold = is_cold
        self.scenario = scenario
        self._changes = ({"small_stores": True} if small_stores else {}) | (
            {} if seconds is None else {"seconds": seconds}
        )

    def __call__(self, seed: int, *, keep_trace: bool = False) -> Outcome:
        plan_of, run = SCENARIOS[self.scenario]
        with scratch_space(), cold_pages(Coldness()) if self._is_cold else nullcontext():
            outcome = run(seed, replace(for_seed(plan_of(seed), seed), **self._changes))
        if not keep_trace:
            outcome.trace.forget()
        return outcome


def _summary(outcomes: list[Outcome], seconds: float) -> int:
    total = Tally()
    for outcome in outcomes:
        total.add(outcome.tally)
    failed = sorted(outcome.seed for outcome in outcomes if outcome.violations)
    print(
        f"{len(outcomes)} seeds, {total.operations} operations ({total.answered} answered), {total.messages} messages, "
        f"{total.virtual_seconds / 3600:.1f} virtual hours in {seconds:.0f} s"
    )
    for what, counts in (("faults", total.faults), ("events", total.events)):
        print(f"{counts.total()} {what}: " + ", ".join(f"{kind} {count}" for kind, count in counts.most_common()))
    if failed:
        print(f"Violations with seeds {', '.join(map(str, failed))}.", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
