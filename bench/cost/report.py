"""Formats costs and the verdict on their budgets as lines of text."""

from collections.abc import Iterable, Iterator, Sequence

from bench.cost.budgets import Comparison
from bench.cost.counts import COUNTS, Cost, Costs

MARGINS_SHOWN = 5


def cost_table(costs: Costs, others: Costs, top: int) -> Iterator[str]:
    """Yield each workload's counts and dearest functions, or how they differ from those in `others`."""
    yield _row("for each request", COUNTS)
    for workload, cost in costs.items():
        yield _row(workload, (_number(cost.counts[count]) for count in COUNTS))
        if other := others.get(workload):
            yield _row("  x the other", (_ratio(cost.counts[count], other.counts[count]) for count in COUNTS))
            for function, change in _largest(_changes(cost, other), top):
                yield f"{change:+30,.1f}  {function}"
        else:
            for function, bytecodes in _largest(cost.functions, top):
                yield f"{bytecodes:30,.0f}  {function}"


def verdict(comparisons: Sequence[Comparison], python: str) -> Iterator[str]:
    """Yield what was not compared, the smallest margins, each count that is over its budget, and a summary."""
    compared = [each for each in comparisons if each.budget is not None]
    if skipped := [each.workload for each in comparisons if each.budget is None]:
        yield f"NOT COMPARED: Python {python} has no recorded bytecodes for {', '.join(skipped)}."
    yield from _smallest_margins(compared)
    over = [each for each in compared if each.excess]
    for each in over:
        yield (
            f"OVER BUDGET: {each.workload}.{each.count} is {_number(each.measured)}, "
            f"which is {_number(each.excess)} above {_number(each.measured - each.excess)}."
        )
    yield f"{len(compared) - len(over)} of {len(compared)} counts are within their budgets."
    if over:
        yield "Find the cause with --compare. If it is worth its cost, raise the count in bench/cost/baseline.json."


def _smallest_margins(compared: Sequence[Comparison]) -> Iterator[str]:
    """Yield the counts that are within their budgets, and have the smallest share of them left."""
    budgets = [(each, each.budget) for each in compared if each.budget and not each.excess]
    budgets.sort(key=lambda pair: pair[0].measured / pair[1], reverse=True)
    for each, budget in budgets[:MARGINS_SHOWN]:
        room = budget - each.measured
        yield f"Margin: {each.workload}.{each.count} may rise by {_number(room)}, or {room / budget:.1%} of its budget."


def _changes(cost: Cost, other: Cost) -> dict[str, float]:
    functions = cost.functions.keys() | other.functions.keys()
    return {name: cost.functions.get(name, 0) - other.functions.get(name, 0) for name in functions}


def _largest(amounts: dict[str, float], top: int) -> list[tuple[str, float]]:
    names = sorted(amounts, key=lambda name: (-abs(amounts[name]), name))
    return [(name, amounts[name]) for name in names[:top] if amounts[name]]


def _row(title: str, cells: Iterable[str]) -> str:
    return f"{title:16}" + "".join(f"{cell:>14}" for cell in cells)


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def _ratio(value: float, other: float) -> str:
    if other:
        return f"{value / other:.3f}"
    return "new" if value else "-"
