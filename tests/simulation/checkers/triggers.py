"""A function gets every change that its filters pass, each item's in order, and as often as its mapping allows."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise

from tests.simulation.workloads.functions import Invocation, Sent
from tests.simulation.workloads.streams import StreamedChange
from trizone.dynamo.triggers.failures import RETRIES_EXHAUSTED, Failure
from trizone.dynamo.triggers.mappings import UNLIMITED, EventSourceMapping


def wrong_deliveries(
    mapping: EventSourceMapping,
    expected: Sequence[StreamedChange],
    calls: Sequence[Invocation],
    failures: Sequence[Failure],
) -> Iterator[str]:
    """`expected` has each item's changes in their order, and `calls` are in the order in which they began."""
    dropped = {each.change for call in calls for each in call.records if _is_dropped(each, call, failures)}
    checks = (
        _missed(mapping, expected, calls, dropped),
        _out_of_order(expected, calls, dropped),
        _wrong_attempts(mapping, calls, failures),
        _repeated(mapping, calls),
    )
    for check in checks:
        if (found := next(check, None)) is not None:
            yield f"{mapping}: {found}"


def _is_dropped(record: Sent, call: Invocation, failures: Sequence[Failure]) -> bool:
    """Whether the record failed in this call, and a failure record covers it."""
    covering = (
        each.shard == call.shard and each.first_sequence <= record.sequence <= each.last_sequence for each in failures
    )
    return call.failed and any(covering)


def _missed(
    mapping: EventSourceMapping, expected: Sequence[StreamedChange], calls: Sequence[Invocation], dropped: set
) -> Iterator[str]:
    done = {each for call in calls for each in call.records[: call.succeeded]}
    if mapping.tumbling_window_s:
        finals = [call.event for call in calls if call.event["isFinalInvokeForWindow"] and call.returned]
        for state in (event["state"] for event in finals if len(set(event["state"])) < len(event["state"])):
            yield f"a window counted a record twice: {state}"
        counted = {id_ for event in finals for id_ in event["state"]}
        done = {each for each in done if each.id in counted}
    over = dropped | {each.change for each in done}
    yield from (f"{change} was missed" for change in expected if change not in over)
    sent = {each.change for call in calls for each in call.records}
    yield from (f"{change} passed the filters" for change in sorted(sent - set(expected), key=str))


def _out_of_order(expected: Sequence[StreamedChange], calls: Sequence[Invocation], dropped: set) -> Iterator[str]:
    """A change is sent only after the item's previous one, and a repeat goes on to the item's newest change."""
    before, newest = {}, {}
    for change in expected:
        before[change], newest[change.name] = newest.get(change.name), change
    over, last = {None}, {}
    for call in calls:
        changes = [each.change for each in call.records]
        for at, change in enumerate(changes):
            if (previous := before.get(change)) not in over and previous not in changes[:at]:
                yield f"{change} is out of order: {previous} was not over"
            last[change.name] = change
        over.update(changes[: call.succeeded], dropped.intersection(changes))
    for name, change in last.items():
        if change != newest.get(name, change):
            yield f"{change} is out of order: it came after {newest[name]}"
    for one, other in pairwise(calls):
        if other.term < one.term:
            yield f"two owners called at the same time: {other.term} after {one.term}"


def _wrong_attempts(
    mapping: EventSourceMapping, calls: Sequence[Invocation], failures: Sequence[Failure]
) -> Iterator[str]:
    """Each owner counts by itself. With bisecting, only the calls with one record count."""
    failed = Counter(
        (call.term, call.shard, each.sequence)
        for call in calls
        if call.failed and not (mapping.bisect and len(call.records) > 1)
        for each in call.records[call.succeeded :]
    )
    limit = mapping.retries_max + 1
    if mapping.retries_max != UNLIMITED:
        yield from (f"{record} had {count} attempts" for record, count in failed.items() if count > limit)
    exhausted = {(shard, sequence) for (_, shard, sequence), count in failed.items() if count == limit}
    for each in failures:
        if each.condition != RETRIES_EXHAUSTED or (each.shard, each.first_sequence) not in exhausted:
            yield f"records were given up too early: {each}"


def _repeated(mapping: EventSourceMapping, calls: Sequence[Invocation]) -> Iterator[str]:
    """An owner repeats nothing of its own, and of a shard's earlier records at most one round or window."""
    succeeded_in: dict[str, int] = {}
    repeats: dict[tuple[int, str], set[str]] = defaultdict(set)
    for call in calls:
        if len(call.records) > mapping.batch_size:
            yield f"a batch had {len(call.records)} records"
        for each in call.records:
            if succeeded_in.get(each.id) == call.term:
                yield f"{each.change} was repeated by the same owner"
            elif each.id in succeeded_in:
                repeats[call.term, call.shard].add(each.id)
        succeeded_in.update((each.id, call.term) for each in call.records[: call.succeeded])
    for (_, shard), ids in repeats.items():
        if len(ids) > mapping.batch_size * mapping.parallelization and not mapping.tumbling_window_s:
            yield f"{len(ids)} records of {shard} were repeated after a takeover"
