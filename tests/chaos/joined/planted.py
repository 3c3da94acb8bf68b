"""An error for each comparison, planted in a copy of a run's evidence. A comparison that misses it proves nothing."""

import pickle
import traceback
import zlib

from tests.chaos.joined import comparisons
from tests.chaos.joined.regions import ADDED_INDEX, EVENTUAL, FLOODED, HOME, METERED, RECEIPTS, SPARED, STRONG
from tests.simulation.workloads.items import name_of
from trizone.operator_tools.launcher.supervisor import how_it_ended

PLANTED = {}


def missed_errors(evidence):
    """The names of the planted errors that go unnoticed in the evidence of a clean run."""
    saved = pickle.dumps(evidence)
    for comparison in comparisons.COMPARISONS:
        copy, plant = pickle.loads(saved), PLANTED[comparison]
        plant(copy)
        if not any(comparison(copy)):
            yield plant.__name__


def found_by(comparison):
    return lambda plant: PLANTED.setdefault(comparison, plant)


@found_by(comparisons.unexpected_answers)
def a_table_is_missing_for_a_moment(evidence):
    evidence.contested.unexpected.append("ResourceNotFoundException")


@found_by(comparisons.wrong_home_items)
def an_acknowledged_put_is_lost(evidence):
    _lose(evidence.tables[HOME, EVENTUAL], _first_put(evidence.home, "once").key)


@found_by(comparisons.wrong_strong_items)
def a_strong_read_is_stale(evidence):
    older, newer = next(_overwritten(evidence.strong))
    reads = (each for each in evidence.strong.operations if each.kind == "get" and each.done)
    next(each for each in reads if each.key == newer.key and each.invoked > newer.returned).found = older.value


@found_by(comparisons.wrong_winners)
def an_earlier_writer_wins(evidence):
    items = {name_of(item): item for item in evidence.tables[HOME, EVENTUAL]}
    older = next(older for older, _ in _overwritten(evidence.contested) if older.key in items)
    items[older.key]["v"] = {"S": older.value}


@found_by(comparisons.unequal_regions)
def a_region_misses_an_item(evidence):
    evidence.tables[SPARED, EVENTUAL].pop()


@found_by(comparisons.wrong_transfers)
def a_transfer_leaves_no_receipt(evidence):
    evidence.tables[SPARED, RECEIPTS].pop()


@found_by(comparisons.half_transactions)
def a_transaction_writes_one_item_of_two(evidence):
    _lose(evidence.tables[HOME, EVENTUAL], _first_put(evidence.home, "pair").key)


@found_by(comparisons.wrong_refusals)
def a_refused_put_is_applied(evidence):
    ledgers = (ledger for source, ledger in evidence.ledgers.items() if FLOODED in source)
    next(ledger for ledger in ledgers if ledger.acknowledged).acknowledged.popitem()


@found_by(comparisons.exceeded_capacity)
def each_node_admits_the_whole_capacity(evidence):
    evidence.tables[SPARED, METERED] *= 3


@found_by(comparisons.wrong_indexes)
def an_index_keeps_an_old_row(evidence):
    rows = evidence.indexes[SPARED, EVENTUAL, ADDED_INDEX]
    rows.insert(0, rows[-1] | {"v": {"S": "old"}})


@found_by(comparisons.wrong_vectors)
def a_vector_is_not_indexed(evidence):
    next(filter(None, evidence.vectors.values())).pop()


@found_by(comparisons.wrong_searches)
def a_search_finds_an_item_twice(evidence):
    _, results = evidence.searches[-1]
    results.append(results[-1])


@found_by(comparisons.broken_streams)
def a_record_overtakes_another(evidence):
    _reorder(evidence.streams[SPARED, STRONG])


@found_by(comparisons.miscounted_records)
def a_put_has_no_record(evidence):
    changes, put = evidence.streams[SPARED, EVENTUAL], _first_put(evidence.home, "register")
    changes.remove(next(change for change in changes if change.new == put.value))


@found_by(comparisons.wrong_handlers)
def a_handler_gets_a_record_too_early(evidence):
    _reorder(evidence.handled[HOME, EVENTUAL])


@found_by(comparisons.wrong_restores)
def a_restore_ignores_its_time(evidence):
    restore = min(evidence.restores, key=lambda each: each.moment)
    restore.items[:] = evidence.tables[restore.region, EVENTUAL]


@found_by(comparisons.plain_items)
def the_archive_only_compresses(evidence):
    _only_file(evidence, "archive/changes", zlib.compress(b'{"k":{"S":"register-0"}}' * 9))


@found_by(comparisons.tracebacks)
def a_router_logs_an_exception(evidence):
    try:
        raise KeyError
    except KeyError:
        _only_file(evidence, "logs/router.log", traceback.format_exc().encode())


@found_by(comparisons.crashes)
def a_process_ends_by_itself(evidence):
    evidence.printed.append(f"router {how_it_ended(1)}")


@found_by(comparisons.growing_memory)
def a_replicator_leaks_20_megabytes(evidence):
    samples = next(each for key, each in evidence.memory.items() if key[0] == SPARED and "replicator" in key[1])
    rate = 20 / (evidence.ended - evidence.began)
    samples[:] = [(at, megabytes + rate * (at - evidence.began)) for at, megabytes in samples]


@found_by(comparisons.stalled_clients)
def a_region_takes_no_strong_writes(evidence):
    for each in evidence.strong.operations:
        if each.client.startswith(SPARED):
            each.done = None


@found_by(comparisons.unexercised)
def no_burst_overloads(evidence):
    del evidence.counts["refusals for overload"]


def _puts(history):
    return (each for each in history.operations if each.kind == "put" and each.done)


def _first_put(history, prefix):
    return next(each for each in _puts(history) if each.key.startswith(prefix))


def _overwritten(history):
    """Pairs of acknowledged puts of one item that did not overlap."""
    first = {}
    for each in _puts(history):
        if first.setdefault(each.key, each).returned < each.invoked:
            yield first[each.key], each


def _lose(items, name):
    items[:] = [item for item in items if name_of(item) != name]


def _reorder(changes):
    changes.insert(0, changes.pop(next(at for at, change in enumerate(changes) if change.event == "MODIFY")))


def _only_file(evidence, name, content):
    evidence.data = evidence.data.with_name("planted")
    path = evidence.data / HOME / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
