"""Compares what clients were told with what was found. Each comparison yields its violations."""

import re
from collections import Counter, defaultdict
from dataclasses import replace
from math import inf

from tests.chaos.joined.faults import FAULTS, SPLIT
from tests.chaos.joined.memory import floors, growing_memory
from tests.chaos.joined.regions import EVENTUAL, FLOODED, GLOBAL_TABLES, HOME, METERED, METERED_UNITS, REGIONS, STRONG
from tests.chaos.joined.workloads import TOP_K, WEIGHTS, embedding_of
from tests.simulation.checkers.journals import unlinearizable
from tests.simulation.checkers.plain_data import MARKER, plain_objects
from tests.simulation.checkers.reads import invented_reads
from tests.simulation.checkers.restores import BOUND_S, Write, WriteHistory
from tests.simulation.workloads.bank import ACCOUNTS, RECEIPTS
from tests.simulation.workloads.items import name_of, value_of
from trizone.scenario.checkers.bank import bank_violations
from trizone.scenario.checkers.history import ItemOperation
from trizone.scenario.checkers.ledger import Ledger

CAPACITY_FACTOR = 1.5
"""A node's restart may refill a bucket. Clients ask for three times the capacity."""
STALL_S = 120.0
"""Every client succeeds at least this often. That is several faults in a row."""


def unexpected_answers(evidence):
    yield from evidence.unexpected
    for history in (evidence.home, evidence.contested, evidence.strong):
        yield from history.unexpected


def wrong_home_items(evidence):
    """Items that only one region writes are linearizable there."""
    yield from _unlinearizable(evidence, evidence.home, EVENTUAL)
    yield from invented_reads(evidence.home.operations)


def wrong_strong_items(evidence):
    return _unlinearizable(evidence, evidence.strong, STRONG)


def _unlinearizable(evidence, history, table):
    """The last scan counts as a read of every item, so a lost write fits no order."""
    found, at = _values(evidence.tables[HOME, table]), evidence.settled
    keys = {each.key for each in history.operations} | {key for key in found if not key.startswith("contested")}
    reads = [ItemOperation("last scan", key, "get", at, returned=at, found=found.get(key), done=True) for key in keys]
    unknown = {each.value for each in history.operations if each.done is None}
    written = unknown & {change.new for change in evidence.streams[HOME, table]}
    return unlinearizable(replace(history, operations=history.operations + reads), written)


def wrong_winners(evidence):
    found = {key: value for key, value in _values(evidence.tables[HOME, EVENTUAL]).items() if "contested" in key}
    return _never_held(evidence.contested.operations, found, evidence.settled)


def unequal_regions(evidence):
    for (region, table), items in evidence.tables.items():
        if table in GLOBAL_TABLES:
            yield from _differences(f"{table} in {region}", _by_name(items), _by_name(evidence.tables[HOME, table]))


def wrong_transfers(evidence):
    for region, bank in evidence.banks.items():
        items = evidence.tables[region, ACCOUNTS] + evidence.tables[region, RECEIPTS]
        yield from (f"{region}: {each}" for each in (*bank.wrong, *bank_violations(items, bank)))


def half_transactions(evidence):
    pairs = Counter(key[:-2] for key in _values(evidence.tables[HOME, EVENTUAL]) if key.startswith("pair"))
    return (f"{pair} has one item" for pair, items in pairs.items() if items != 2)


def wrong_refusals(evidence):
    """Under throttling and overload, acknowledged puts are there and refused ones are not."""
    for source, ledger in evidence.ledgers.items():
        found = {item["id"]["S"]: 1 for item in evidence.tables[source]}
        yield from (f"{source}: {each}" for each in ledger.faults_of_items(found))


def exceeded_capacity(evidence):
    capacity = METERED_UNITS * (evidence.ended - evidence.began)
    for region in REGIONS:
        if (used := len(evidence.tables[region, METERED])) > CAPACITY_FACTOR * capacity:
            yield f"{region} admitted {used} write units of {capacity:.0f}"


def wrong_indexes(evidence):
    for (region, table, index), rows in evidence.indexes.items():
        items = [item for item in evidence.tables[region, table] if "v" in item]
        if index == "by_local_value":
            items = [{name: item[name] for name in ("k", "s", "v")} for item in items]
        yield from _differences(f"{table}/{index} in {region}", _by_name(rows), _by_name(items))


def wrong_vectors(evidence):
    wanted = defaultdict(list)
    for region in REGIONS:
        for name, token in _values(item for item in evidence.tables[region, EVENTUAL] if "v" in item).items():
            wanted[region, embedding_of(token)[0]].append((_score(token), name, token))
    found = {source: sorted(results) for source, results in evidence.vectors.items()}
    return _differences("the vector index", found, {source: sorted(wanted[source])[-TOP_K:] for source in found})


def wrong_searches(evidence):
    """A search under load may be stale. It has written items of its topic, each once and in the order of scores."""
    sent = {(each.key, each.value) for each in _writes(evidence, EVENTUAL)}
    for topic, results in evidence.searches:
        right = {name: token for _, name, token in results if (name, token) in sent and embedding_of(token)[0] == topic}
        if [score for score, _, _ in results] != sorted(map(_score, right.values()), reverse=True):
            yield f"a search of topic {topic} found {results}"


def broken_streams(evidence):
    """Each record begins where the item's last one ended, and the stream ends at the table."""
    for source, changes in evidence.streams.items():
        replayed = {}
        for change in changes:
            event = "REMOVE" if change.new is None else "INSERT" if change.old is None else "MODIFY"
            if (change.old, change.event) != (replayed.get(change.name), event):
                yield f"the stream of {source} has {change} after {replayed.get(change.name)}"
            replayed[change.name] = change.new
        yield from _differences(f"the stream of {source}", replayed, _values(evidence.tables[source]))


def miscounted_records(evidence):
    """An acknowledged put has one record and a refused one none. Another region's may have lost a contest."""
    for (region, table), changes in evidence.streams.items():
        records = Counter(change.new for change in changes if isinstance(change.new, str))
        puts = {each.value: each for each in _writes(evidence, table) if isinstance(each.value, str)}
        for token in records - Counter(puts.keys()):
            yield f"the stream of {table} in {region} has a record too many of {token}"
        for token, put in puts.items():
            if put.done and not records[token] and (put.client.startswith(region) or "contested" not in put.key):
                yield f"the stream of {table} in {region} lacks {put}"


def wrong_handlers(evidence):
    """Apart from repeats, a handler has taken its stream's records, each item's in order."""
    for source, changes in evidence.streams.items():
        handled = dict.fromkeys(evidence.handled[source].copy())
        yield from _differences(f"the handler of {source}", _numbered(handled), _numbered(changes))


def wrong_restores(evidence):
    """Another region's write may arrive at any time until the regions have settled."""
    writes = _writes(evidence, EVENTUAL)
    for region, moment, items in evidence.restores:
        if moment >= evidence.settled:
            table = evidence.tables[region, EVENTUAL]
            yield from _differences(f"the last restore in {region}", _by_name(items), _by_name(table))
        else:
            here = [each if each.client.startswith(region) else replace(each, returned=inf) for each in writes]
            yield from (f"{region}: {each}" for each in _never_held(here, _values(items), moment))


def plain_items(evidence):
    for path in _files(evidence, "*/nodes/**/*"):
        if MARKER in path.read_bytes():
            yield f"{path} shows an item"
    objects = {path: path.read_bytes() for path in _files(evidence, "*/archive/**/*")}
    yield from (f"{path} shows an item" for path in plain_objects(objects))


def tracebacks(evidence):
    logs = {path: path.read_text(errors="replace") for path in _files(evidence, "*/logs/*")}
    for source, text in (logs | {"the terminal": "\n".join(evidence.printed)}).items():
        if (at := text.find("Traceback (most recent call last)")) >= 0:
            yield f"{source}: {text[max(0, at - 300) : at + 3000]}"


def crashes(evidence):
    return filter(re.compile("ended with exit code|was ended by (?!SIGKILL)").search, evidence.printed)


def stalled_clients(evidence):
    """A feature that stops for good would otherwise pass on its first minutes."""
    last = {}
    for each in evidence.home.operations + evidence.contested.operations + evidence.strong.operations:
        since = last.setdefault(each.client, evidence.began)
        if each.done and each.kind != "get" and each.returned - since < STALL_S:
            last[each.client] = each.returned
    for client, at in last.items():
        if at == evidence.began or evidence.ended - at > STALL_S:
            yield f"the writes of {client} stalled at {at:.1f}"


def unexercised(evidence):
    return (f"the run had no {what}" for what, count in exercised(evidence).items() if not count)


def exercised(evidence):
    """How much of each feature the run had. "Fewest" is that of the region, table or index with the least."""
    events = ["bursts", "refusals for overload", f"puts into {FLOODED}", "failed calls of handlers"]
    events += [f"puts into {METERED}", f"throttled puts into {METERED}"]
    events += [*map(" ".join, FAULTS), *(f"splits of {table}" for table in SPLIT)]
    banks, done = evidence.banks.values(), [each for each in _writes(evidence, EVENTUAL) if each.done]
    writers = Counter(key for key, _ in {(each.key, each.client) for each in done if "contested" in each.key})
    return {event: evidence.counts[event] for event in events} | {
        "eventual writes": len(done),
        "eventual writes in transactions": sum(each.key.startswith("pair") for each in done),
        "items written by several regions": sum(count > 1 for count in writers.values()),
        "strong writes": sum(bool(each.done) for each in _writes(evidence, STRONG)),
        "transfers (fewest)": min(sum(bool(each.done) for each in bank.transfers) for bank in banks),
        "cancelled transfers": sum(each.done is False for bank in banks for each in bank.transfers),
        "read transactions under load (fewest)": min(bank.looks - 1 for bank in banks),
        "index rows (fewest)": min(len(rows) for source, rows in evidence.indexes.items() if EVENTUAL in source),
        "searches with results": len(evidence.searches),
        "stream records (fewest)": min(map(len, evidence.streams.values())),
        "handled records (fewest)": min(len(evidence.handled[source]) for source in evidence.streams),
        "restores under load": sum(each.moment < evidence.ended and bool(each.items) for each in evidence.restores),
        "files of nodes": len(_files(evidence, "*/nodes/**/*")),
        "files of archives": len(_files(evidence, "*/archive/**/*")),
        "logs": len(_files(evidence, "*/logs/*")),
        "processes with memory watched throughout": len(floors(evidence)),
    }


CATCHING_UP = (unequal_regions, half_transactions, wrong_indexes, wrong_vectors, broken_streams, wrong_handlers)
"""These hold only some time after the last write."""
COMPARISONS = (
    *(unexpected_answers, wrong_home_items, wrong_strong_items, wrong_winners, wrong_transfers, wrong_refusals),
    *(exceeded_capacity, wrong_searches, miscounted_records, wrong_restores, *CATCHING_UP),
    *(plain_items, tracebacks, crashes, growing_memory, stalled_clients, unexercised),
)


def _writes(evidence, table):
    """Those that happened or may have."""
    histories = [evidence.strong] if table == STRONG else [evidence.home, evidence.contested]
    return [each for of in histories for each in of.operations if each.kind != "get" and each.done is not False]


def _never_held(writes, found, moment):
    """The values by name that these writes cannot have left at this moment."""
    history, ledger = WriteHistory(), Ledger()
    for each in writes:
        if each.kind == "delete" and each.found is None:
            continue  # it wrote nothing, so it does not win against a put that is still on its way
        if each.kind != "add":
            history.writes[each.key].append(Write(each.value, each.invoked, each.returned))
        elif each.invoked <= moment:
            (ledger.added if each.returned < moment - BOUND_S else ledger.perhaps_added)[each.key] += 1
    counters = {key: value for key, value in found.items() if isinstance(value, int)}
    items = [{"id": {"S": key}, "version": {"N": value}} for key, value in found.items() if key not in counters]
    return history.differences(items, moment - BOUND_S, moment) + ledger.faults_of_counters(counters)


def _differences(what, found, wanted):
    for key in sorted(found.keys() | wanted.keys()):
        if found.get(key) != wanted.get(key):
            yield f"{what} has {found.get(key)} for {key}, and not {wanted.get(key)}"


def _values(items):
    return {name_of(item): value_of(item) for item in items}


def _by_name(items):
    """Lists, because a stale row of an index stands beside the new one."""
    found = defaultdict(list)
    for item in items:
        found[name_of(item)].append(item)
    return found


def _numbered(changes):
    """By item, and place among that item's changes."""
    places, found = Counter(), {}
    for change in changes:
        places[change.name] += 1
        found[change.name, places[change.name]] = change
    return found


def _score(token):
    return sum(weight * each for weight, each in zip(WEIGHTS, embedding_of(token)[1], strict=True))


def _files(evidence, pattern):
    return [path for path in evidence.data.glob(pattern) if path.is_file()]
