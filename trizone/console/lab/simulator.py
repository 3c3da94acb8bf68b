"""Judges a choice of keys for the food shop: its load, its queries, and the challenge.

The shop is the design lab's example (`shop.py`), and the *challenge* is an exercise with the four goals in `_goals`.
`checked` evaluates the design as `trizone design check` does. Its report has a `PatternUse` for each query (the
operation that serves it, and the cost), and *findings*, which are warnings of several kinds.
"""

from functools import lru_cache
from typing import NamedTuple

from trizone.console.lab.inputs import counted
from trizone.console.lab.outcomes import CACHED, LoadView, Tone, checked, write_loads
from trizone.console.lab.shop import BY_CUSTOMER, BY_KEY, IN_PERIOD, ORDERS_PER_SECOND, QUERIES, TABLE_NAME, ShopChoice
from trizone.data_tools.design.prediction import Prediction
from trizone.data_tools.design.report import CostShare, DesignReport
from trizone.data_tools.design.usage import DesignFinding, PatternUse


class QueryVerdict(NamedTuple):
    """How well the keys serve one query.

    `label` names the operation. `text` is the key condition of a query that is served, or else what is wrong.
    """

    use: PatternUse
    tone: Tone
    label: str
    text: str
    remedy: str = ""

    @property
    def is_served(self) -> bool:
        """Whether a key finds all of its items and no others."""
        return self.tone == "good"


class ChallengeGoal(NamedTuple):
    """One condition of the challenge."""

    text: str
    is_met: bool
    hint: str


class ShopOutcome(NamedTuple):
    """All that the simulator shows.

    `overwrites` is None if the keys are unique. `sharding` says what the table's suffix does to reads.
    """

    loads: list[LoadView]
    overwrites: DesignFinding | None
    queries: dict[str, QueryVerdict]
    goals: list[ChallengeGoal]
    costs: list[CostShare]
    warnings: list[DesignFinding]
    sharding: str

    @property
    def is_solved(self) -> bool:
        """Whether all conditions of the challenge are met."""
        return all(each.is_met for each in self.goals)

    @property
    def hint(self) -> str:
        """For the first condition that is not met, or what to try next."""
        if missed := next((each for each in self.goals if not each.is_met), None):
            return missed.hint
        if any(self.queries[name].use.index for name in (BY_CUSTOMER, IN_PERIOD)):
            return "An index costs a further write for each order. The table's own keys can do it, too."
        if all(each.is_served for each in self.queries.values()):
            return "All five queries are served, and nothing is hot. See what each index costs."
        return "Next, serve the other queries with indexes, and keep those from getting hot."


@lru_cache(maxsize=CACHED)
def shop_outcome(choice: ShopChoice) -> ShopOutcome:
    """Simulate the choice and judge it. Blocks; raises ValueError."""
    prediction, report = checked(choice.document())
    loads, uses = write_loads(report), {each.name: each for each in report.patterns}
    overwrites = next((each for each in report.findings if each.kind == "unique"), None)
    queries = {name: _verdict(uses[name], prediction, report) for name in QUERIES}
    warnings = [each for each in report.findings if each.kind == "index"]
    if any(not each.partition_key for each in choice.indexes):  # a local index limits the table's collections
        warnings += (each for each in report.findings if (each.kind, each.subject) == ("growth", TABLE_NAME))
    goals = _goals(choice, loads, overwrites is None, queries)
    return ShopOutcome(loads, overwrites, queries, goals, report.costs, warnings, _sharding(choice, uses.get(BY_KEY)))


def _verdict(use: PatternUse, prediction: Prediction, report: DesignReport) -> QueryVerdict:
    """Judge one query, checking for the worst flaw first."""
    if use.operation == "Scan":
        return QueryVerdict(use, "bad", "Scan", "No key serves it.", use.remedy)
    # `pattern.given` are the attributes that the caller knows; with `ignores_caller` the key uses none of them.
    # `pattern.range` is the attribute wanted in a range, and `ranged` are those that the key condition limits so.
    plan = prediction.reads[use.name][0].plan
    if plan.ignores_caller:
        text = f"Its key says nothing of {plan.pattern.given[0]}, so it reads a whole partition."
        return QueryVerdict(use, "bad", f"{use.operation} and filter", text, use.remedy)
    if use.failure:
        return QueryVerdict(use, "bad", f"{use.operation} misses orders", use.failure, use.remedy)
    if plan.pattern.range and plan.pattern.range not in plan.ranged:
        remedy = f"Choose a sort key that begins with {plan.pattern.range}, for the table or for an index."
        return QueryVerdict(use, "warn", f"{use.operation} and filter", "It pays for orders that it discards.", remedy)
    is_range = any(each.operator == "between" for each in plan.requests[0].values())
    fetch = next((each.text for each in report.findings if (each.kind, each.subject) == ("fetch", use.name)), "")
    label = "Query with BETWEEN" if is_range else use.operation
    return QueryVerdict(use, "good", label, use.condition.partition(", filter ")[0], fetch)


def _goals(
    choice: ShopChoice, loads: list[LoadView], is_unique: bool, queries: dict[str, QueryVerdict]
) -> list[ChallengeGoal]:
    spread = "New orders must spread over many partition keys, also in each index. Which attributes have many values?"
    if choice.rate < ORDERS_PER_SECOND:
        spread = f"The shop takes at least {ORDERS_PER_SECOND:,} orders a second. Raise the rate again."
    is_cool = choice.rate >= ORDERS_PER_SECOND and not any(each.load.is_hot for each in loads)
    unique = "An order replaces any other with the same key. One of the two keys must contain the order's id."
    customer = "A Query needs the exact partition key. What does the shop know when a customer asks?"
    period = "A sort key is compared from its start, so the date must come first. The date alone is not unique."
    return [
        ChallengeGoal("No hot partition", is_cool, spread),
        ChallengeGoal("Unique keys", is_unique, unique),
        ChallengeGoal("Query a customer's orders", queries[BY_CUSTOMER].is_served, customer),
        ChallengeGoal("Query them in a period", queries[IN_PERIOD].is_served, period),
    ]


def _sharding(choice: ShopChoice, by_key: PatternUse | None) -> str:
    """Describe what sharding costs reads. `by_key` is the read of one known order, or None without sharding."""
    if by_key is None:
        return ""
    why = "its suffix follows from orderId" if choice.suffix == "computed" else "its suffix could be any"
    return (
        f"Reading all orders of one {choice.partition_key} asks each of the {choice.shards} shards. "
        f"One known order takes {counted(by_key.requests, 'request')}, because {why}."
    )
