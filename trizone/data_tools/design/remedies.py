"""Explains why an access pattern of a design fails or reads inefficiently, and suggests a remedy.

`prediction` runs each pattern on sample items, and asks these functions to judge it. Throughout, `among` holds all
sample items that the pattern may ask for.

An `AccessPlan` says how a read is served. Its `target` is the index or table, and an item's `entries` has the targets
that hold it. `wanted` has the comparisons that the application asks for. A pattern's `given` attributes identify its
caller, such as a customer, and a plan `ignores_caller` if its key conditions use none of them.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from trizone.data_tools.design.model import AccessPattern
from trizone.data_tools.design.reads import BY_VALUE, AccessPlan, Reading, candidates
from trizone.data_tools.design.sample import TABLE, Sample, SampleItem
from trizone.data_tools.design.usage import DesignFinding, LoadCounter, PatternUse, figure, key_text
from trizone.dynamo.capacity import write_units

type Problem = tuple[str, str]
"""A failure and its remedy."""
NO_ITEMS: Final = ("No sample item matches it.", "Add such an item to its entity, or correct `where`.")
UNIQUE_KEY: Final = "Add a unique attribute, such as an id, to the sort key."
UNIQUE_KEY_OR_IDENTITY: Final = f"{UNIQUE_KEY} If equal keys mean the same item, set `identity`."
_LOCAL_INDEX: Final = "It must be created with the table, and limits each partition key to 10 GB."


def write_problem(sample: Sample, pattern: AccessPattern) -> Problem | None:
    """Return why the write cannot work, or None if it can."""
    entity = pattern.entities[0]
    items = list(sample.new_items(entity)) if pattern.action == "put" else candidates(sample, pattern)
    if not items:
        return NO_ITEMS
    for name in (*pattern.changes, pattern.append):
        for key in sample.design.tables[entity.table].keys.attributes:
            if entity.depends_on(key, name):
                return f"An update cannot change the key {key}.", f"Move {name} from the table's key to an index's key."
    return None


def wrong_key(plan: AccessPlan) -> str:
    """Return why a key condition is invalid, or "" if all are valid."""
    for name, comparison in plan.requests[0].items():
        kind = plan.table.attribute_types[name]
        if not all(value.get(kind) for value in comparison.values):
            return f"The key {name} can only be compared with a value of type {kind} that is not empty."
    return ""


def refusal(plan: AccessPlan, among: Sequence[SampleItem]) -> Problem | None:
    """Return why the plan's table or index cannot serve its pattern, or None if it can."""
    pattern = plan.pattern
    if left_out := sum(plan.target not in each.entries for each in among):
        keys = ", ".join((plan.index or plan.table).keys.attributes)
        return f"The index {plan.target} leaves out {left_out:,} of its items.", f"Give them all {keys}."
    if pattern.transaction and plan.operation != "TransactGetItems":
        return (
            "A transaction reads items only by their whole key.",
            "Read without a transaction, or give the whole key.",
        )
    if pattern.consistent and plan.is_global:
        return _strong_read_of(plan)
    return None


def _strong_read_of(plan: AccessPlan) -> Problem:
    failure = f"A strongly consistent read of the global index {plan.target} is impossible."
    return failure, "Accept an eventually consistent read, or serve it from the table's key or a local index."


def judged(
    use: PatternUse,
    sample: Sample,
    reads: Sequence[tuple[AccessPlan, Reading]],
    alternatives: Sequence[AccessPlan],
    among: Sequence[SampleItem],
) -> PatternUse:
    """Return `use` with the failure and the remedy of a read pattern, if it has any.

    `reads` are the pattern's runs on the chosen table or index, and `alternatives` has a plan on each possible one.
    """
    plan, _ = reads[0]
    pattern = plan.pattern
    is_sparse = any(plan.target not in each.entries for each in sample.stored[pattern.table].values())
    # A Scan is the right way to list all of a sparse index.
    is_sparse_list = is_sparse and not pattern.given and use.items_read == use.items_returned
    reads_other_callers = plan.ignores_caller and use.items_read > use.items_returned
    if reads_other_callers or (plan.operation == "Scan" and not is_sparse_list):
        if pattern.consistent and not pattern.transaction:
            for other in alternatives:
                has_all_items = all(other.target in each.entries for each in among)
                if other.operation == "Query" and other.is_global and has_all_items:  # only consistency rules it out
                    return use.failed(*_strong_read_of(other))
        use = use.having(remedy=_index_for(sample, plan))
        if plan.wanted and not pattern.scan:  # with `scan`, the design accepts this
            how = "needs a Scan" if plan.operation == "Scan" else "reads the items of all callers"
            return use.having(failure=f"No key serves it, so it {how}.")
    for each in reads:
        if problem := _wrong_result(sample, *each, among):
            return use.failed(*problem)
    return use


def _wrong_result(sample: Sample, plan: AccessPlan, reading: Reading, among: Sequence[SampleItem]) -> Problem | None:
    """Return how a run's items differ from those that the application asks for."""
    pattern = plan.pattern
    found = len(reading.items)
    wanted = [each for each in among if plan.wants(each)]
    expected = min(len(wanted), pattern.limit or len(wanted))
    if found < expected:
        is_lost = any(map(sample.is_overwritten, wanted))
        remedy = UNIQUE_KEY_OR_IDENTITY if is_lost else "Give the parts of the keys separators and fixed widths."
        return f"It finds {found:,} of its items instead of {expected:,}.", remedy
    if name := pattern.order_by:
        ordered = sorted((each.values[name] for each in wanted), key=BY_VALUE, reverse=pattern.descending)
        if [each.values[name] for each in reading.items] != ordered[:found]:
            return f"Its items are not in the order of {name}.", f"Give {name} a fixed width in the sort key."
    if pattern.expect is not None and found != pattern.expect:
        return f"It returns {found:,} items instead of {pattern.expect:,}.", "Correct the items, `where` or `expect`."
    return None


def read_findings(plan: AccessPlan) -> Iterator[DesignFinding]:
    """Yield warnings if the application must sort the items, or if they must be fetched from the table."""
    pattern = plan.pattern
    if not plan.is_sorted and plan.operation != "Scan":
        remedy = f"Add a global index with the same partition key and the sort key {pattern.order_by}."
        if pattern.consistent:
            remedy = f"Add a local index with the sort key {pattern.order_by}. {_LOCAL_INDEX}"
        text = f"No key is sorted by {pattern.order_by}, so the application reads all items and sorts them."
        yield DesignFinding("order", pattern.name, text, remedy)
    if plan.fetches:
        how = "a second request reads" if plan.is_global else "DynamoDB fetches"
        text = f"The index {plan.target} lacks attributes, so {how} each item from the table, at extra cost."
        yield DesignFinding("fetch", pattern.name, text, "Project them into the index, or name fewer in `attributes`.")


def scan_remedy(equal: Sequence[str], sort: str = "") -> str:
    """Return the remedy for a Scan that fixes the attributes `equal`, and wants a range or the order of `sort`."""
    ending = f" and the sort key {sort}." if sort else "."
    if equal:
        return f"Add a global index with the partition key {' and '.join(equal)}{ending}"
    if sort:
        index = "a global index with a sharded constant as partition key"
        return f"No Query takes a range of partition keys. Add {index}{ending}"
    return "Run it rarely, or keep the items that it needs in a sparse index."


def _index_for(sample: Sample, plan: AccessPlan) -> str:
    """Suggest the index that would replace a Scan, and say whether it would be hot."""
    equal = [name for name, each in plan.wanted.items() if each.operator == "="]
    sort = next((name for name in plan.wanted if name not in equal), plan.pattern.order_by)
    remedy = scan_remedy(equal, sort)
    if not equal:
        return remedy
    loads = LoadCounter()
    for put in sample.design.patterns:
        if put.action == "put" and any(put.entities[0] is each for each in plan.pattern.entities):
            items = list(sample.new_items(put.entities[0]))
            for each in items:
                if each.values.keys() >= set(equal) and not each.entity.is_unique(*equal):
                    units = write_units(0, each.entries[TABLE].size) * put.per_second / len(items)
                    loads.add(each.key, key_text(equal, each.values), units)
    load = loads.load(plan.table.name, TABLE, "Write")
    if load.keys and load.keys[0].units > load.limit:
        key = load.keys[0]
        remedy += (
            f" It would be hot, at {figure(key.units)} write units a second for {key.key}: make it sparse or sharded."
        )
    return remedy
