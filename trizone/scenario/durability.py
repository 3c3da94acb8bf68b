"""Finds lost and repeated writes, by comparing the items at the end of a run with the requests of the user's program.

Each item's writes are replayed from its value at the start. A write without a reply may or may not have been applied,
so the replay yields a set of possible results. A *call* is the list of attempts at one request: the first and its
retries. Items are compared as canonical bytes, and `_ABSENT` stands for a missing item.

Only attempts whose outcome is "done" or "unknown" can have had an effect, and of those, the unknown ones are `failed`.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, NamedTuple

import orjson

from trizone.api.partiql.parse import parse
from trizone.api.partiql.statements import source_of
from trizone.api.table_names import table_name
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.expressions.update import apply_update, creates_item
from trizone.dynamo.values import Item, canonical_item, dump, load
from trizone.scenario.checks import PROOFS_MAX
from trizone.scenario.history import CallAttempt

RESULTS_MAX = 500
SHOWN_MAX = 300
_ABSENT = b""
_KINDS = ("Put", "Update", "Delete")


class TableStart(NamedTuple):
    """Items that a table held before the program's first write. If `is_whole`, it held no others."""

    items: Sequence[Item]
    is_whole: bool


EMPTY_START = TableStart((), is_whole=True)
UNKNOWN_START = TableStart((), is_whole=False)


class TableContent(NamedTuple):
    """A table's written items at the end of the run."""

    key_names: list[str]
    items: list[Item]
    start: TableStart = EMPTY_START

    def key_of(self, item: Item) -> bytes:
        """Return an item's key as canonical bytes."""
        return dump(canonical_item({name: item[name] for name in self.key_names}))

    def by_key(self, items: Sequence[Item]) -> dict[bytes, bytes]:
        """Return the items by their keys, both as canonical bytes."""
        return {self.key_of(item): dump(canonical_item(item)) for item in items}


@dataclass
class ItemAudit:
    """The result of `audit`.

    `lost` and `repeated` name the items with a lost write, or one applied twice. `unchecked` counts the writes whose
    result cannot be derived. `unknown_start` counts the items that were only updated, from a value that was not read.
    `proofs` describes the last writes of the first few wrong items.
    """

    checked: int = 0
    unchecked: int = 0
    lost: list[str] = field(default_factory=list)
    repeated: list[str] = field(default_factory=list)
    unknown_start: int = 0
    proofs: dict[str, list[str]] = field(default_factory=dict)


class _ItemWrite(NamedTuple):
    """One attempt's Put, Update or Delete of one item."""

    attempt: CallAttempt
    kind: str
    request: dict[str, Any]
    retried: bool
    """A later attempt of its call may have been applied too."""


def audit(calls: Sequence[Sequence[CallAttempt]], tables: Mapping[str, TableContent], began: float = 0.0) -> ItemAudit:
    """Check every written item of these tables. The times in proofs count from `began`."""
    result = ItemAudit()
    effective = [each for call in calls for each in call if each.outcome in ("done", "unknown")]
    deleted = {
        table_name(each.request["TableName"]): each.began for each in effective if each.operation == "DeleteTable"
    }
    opaque = set()  # the tables written through PartiQL, which cannot be replayed
    for text in (text for each in effective if each.access == "write" for text in each.statements):
        result.unchecked += 1
        with suppress(ApiError):
            opaque.add(table_name(source_of(parse(text).statement).table))
    by_item: dict[tuple[str, bytes], list[_ItemWrite]] = defaultdict(list)
    for write in _writes(calls):
        name = table_name(write.request["TableName"])
        if name not in tables or name in opaque or (name in deleted and write.attempt.began < deleted[name]):
            result.unchecked += 1
            continue
        with suppress(KeyError, ApiError):  # an invalid write whose error the client never saw
            key = tables[name].key_of(write.request.get("Item") or write.request["Key"])
            by_item[name, key].append(write)
    stored = {name: table.by_key(table.items) for name, table in tables.items()}
    starts = {name: table.by_key(() if name in deleted else table.start.items) for name, table in tables.items()}
    for (name, key), writes in by_item.items():
        writes.sort(key=lambda each: each.attempt.began)
        is_start_known = tables[name].start.is_whole or key in starts[name]
        # An acknowledged Put or Delete replaces the whole item, so its value at the start is then not needed.
        if is_start_known or any(each.kind != "Update" and not each.attempt.failed for each in writes):
            start = starts[name].get(key, _ABSENT)
            end = stored[name].get(key, _ABSENT)
            _judge(result, f"{name} {key.decode()}", writes, start=start, stored=end, began=began)
        elif any(not each.attempt.failed for each in writes):
            result.unknown_start += 1
    return result


def written_items(calls: Sequence[Sequence[CallAttempt]]) -> dict[str, list[Item]]:
    """Return the items or keys that the calls may have written, by table."""
    found = defaultdict(list)
    for write in _writes(calls):
        found[table_name(write.request["TableName"])].append(write.request.get("Item") or write.request.get("Key", {}))
    return found


def _writes(calls: Sequence[Sequence[CallAttempt]]) -> Iterator[_ItemWrite]:
    """Yield each write that may have been applied. Skip a transaction whose token has already succeeded."""
    tokens = set()
    for call in calls:
        attempts = [each for each in call if each.outcome in ("done", "unknown")]
        for attempt in attempts:
            retried = attempt is not attempts[-1]
            kind = attempt.operation.removesuffix("Item")
            if kind in _KINDS:
                yield _ItemWrite(attempt, kind, attempt.request, retried)
            elif attempt.operation == "TransactWriteItems":
                token = attempt.request.get("ClientRequestToken")
                if token in tokens:
                    continue
                if token and attempt.outcome == "done":
                    tokens.add(token)
                for action in attempt.request["TransactItems"]:
                    yield from (_ItemWrite(attempt, kind, action[kind], retried) for kind in _KINDS if action.get(kind))


def _judge(
    result: ItemAudit, name: str, writes: list[_ItemWrite], *, start: bytes, stored: bytes, began: float
) -> None:
    """Check one item's final value, and add the outcome to `result`.

    The value is right if one attempt of each call explains it. If only further attempts explain it, a write was
    repeated. If nothing does, a write was lost.
    """
    without_repeats = _results([write for write in writes if not write.retried], start)
    if without_repeats is None or stored not in without_repeats:
        possible = _results(writes, start)
        if possible is None or not _order_is_known(writes):
            result.unchecked += len(writes)
            return
        if stored in possible:
            result.repeated.append(name)
        else:
            result.lost.append(name)
        if len(result.proofs) < PROOFS_MAX:
            proof = []
            if start:
                proof.append(f"at the start: {start.decode()[:SHOWN_MAX]}")
            proof.extend(_shown(writes, began))
            proof.append(f"at the end: {stored.decode()[:SHOWN_MAX] or 'no item'}")
            result.proofs[name] = proof
    result.checked += 1


def _shown(writes: list[_ItemWrite], began: float) -> Iterator[str]:
    """Yield the lines of a proof: a summary, the first retried writes, and the last writes."""
    yield f"{len(writes)} writes, of which {sum(each.retried for each in writes)} were sent again:"
    earlier_retried = [each for each in writes[:-PROOFS_MAX] if each.retried]
    for each in earlier_retried[:PROOFS_MAX] + writes[-PROOFS_MAX:]:
        times = f"{each.attempt.began - began:.6f} {each.attempt.ended - began:.6f}"
        outcome = each.attempt.outcome + (", sent again" if each.retried else "")
        yield f"{times} {each.kind} {orjson.dumps(each.request).decode()[:SHOWN_MAX]}: {outcome}"


def _order_is_known(writes: list[_ItemWrite]) -> bool:
    """Return False if different writes overlapped in time and `_results` has tried only one of their orders."""
    return (
        all(write.kind != "Update" for write in writes)
        or all(write.request == writes[0].request for write in writes)
        or all(first.attempt.ended <= second.attempt.began for first, second in pairwise(writes))
    )


def _results(writes: list[_ItemWrite], start: bytes) -> set[bytes] | None:
    """Return the values that the item can have after these writes, or None if there are too many."""
    if all(write.kind != "Update" for write in writes):
        # Puts and deletes replace the whole item, so only those that may have come last matter.
        last = max((write.attempt.began for write in writes if write.attempt.outcome == "done"), default=None)
        final = [each for each in writes if last is None or each.attempt.failed or each.attempt.ended >= last]
        return {_after(write, _ABSENT) for write in final} | ({start} if last is None else set())
    results = {start}
    for write in writes:
        results = {_after(write, each) for each in results} | (results if write.attempt.failed else set())
        if len(results) > RESULTS_MAX:
            return None
    return results


def _after(write: _ItemWrite, before: bytes) -> bytes:
    """Return the item after applying the write. An invalid write leaves it unchanged."""
    try:
        if write.kind != "Update":
            return dump(canonical_item(write.request["Item"])) if write.kind == "Put" else _ABSENT
        compiled = compile_request("UpdateItem", write.request)
        update = compiled.update or ()
        if not before and not creates_item(update):
            return _ABSENT
        item = load(before) if before else canonical_item(write.request["Key"])
        return dump(canonical_item(apply_update(update, item, compiled.values).item))
    except ApiError:
        return before
