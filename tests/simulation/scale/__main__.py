"""Prints what each event costs each kind of process: python -m tests.simulation.scale --nodes 30 300 1000"""

import argparse
import gc
import sys
from functools import partial

from tests.simulation.scenarios.scale import EVENTS, Measured, Scale, ScalePlan


def main() -> int:
    """Exit code 1: a violation."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[30, 300, 1_000])
    parser.add_argument("--partitions-per-node", type=int, default=50)
    parser.add_argument("--events", nargs="*", choices=EVENTS[1:], default=EVENTS[1:], help="after the cold start")
    options, violations = parser.parse_args(), []
    if min(options.nodes) < 6 or options.partitions_per_node < 1:
        parser.error("--nodes needs at least 6, for a spare in each zone, and --partitions-per-node at least 1")
    gc.disable()  # all processes share one heap, and one of them would pay for its collection
    print("| nodes | event | s | changes | process | messages | KB | of the catalog | CPU, ms | longest step, ms |")
    print("| --: | --- | --: | --: | --- | --: | --: | --: | --: | --: |")
    for nodes in options.nodes:
        events = (EVENTS[0], *options.events)
        plan = ScalePlan(nodes=nodes, partitions_per_node=options.partitions_per_node, charged=True, events=events)
        violations += [f"{nodes} nodes: {each}" for each in Scale(1, plan, partial(_show, nodes)).run().violations]
    print(*violations, sep="\n", file=sys.stderr)
    return 1 if violations else 0


def _show(nodes: int, measured: Measured) -> None:
    for role, cost in measured.costs.items():
        print(
            f"| {nodes:,} | {measured.event} | {measured.seconds:.1f} | {measured.changes} | {role} "
            f"| {cost.messages:,} | {cost.bytes / 1e3:,.1f} | {cost.catalog_bytes / 1e3:,.1f} "
            f"| {cost.cpu_s * 1e3:,.0f} | {cost.longest_step_s * 1e3:,.0f} |",
            flush=True,
        )
    gc.collect()


if __name__ == "__main__":
    sys.exit(main())
