"""What regions tell each other of their tables: all of it once, then a hash, and all again to whoever has forgotten."""

from tests.support.samples.partition import TABLE
from tests.support.samples.regional import EAST, WEST
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.regions import made_global
from trizone.dynamo.table import Table
from trizone.replicator.exchange import AdvertisedTables, ExchangeCache


def ask(
    east: ExchangeCache, west: ExchangeCache, mine: AdvertisedTables, theirs: AdvertisedTables
) -> tuple[regions_pb2.ExchangeRequest, object, object]:
    """One exchange; the request, and what each of them knows of the other then."""
    request = east.build_request(EAST, WEST, mine)
    heard = west.receive_request(request)
    reply = west.build_reply(request, theirs, not_known=heard is None)
    return request, heard, east.receive_reply(WEST, mine, reply)


def named(table: Table) -> dict[str, Table]:
    return {table.name: table}


def test_tables_are_told_once() -> None:
    here, there = made_global(TABLE, EAST, 1), made_global(TABLE, WEST, 2)
    east, west, mine, theirs = ExchangeCache(), ExchangeCache(), AdvertisedTables([here]), AdvertisedTables([there])
    request, heard, answered = ask(east, west, mine, theirs)
    assert (list(request.tables), heard, answered) == (mine.states, named(here), named(there))
    request, heard, answered = ask(east, west, mine, theirs)
    assert (list(request.tables), heard, answered) == ([], named(here), named(there))


def test_only_changed_tables_are_sent() -> None:
    here, there = made_global(TABLE, EAST, 1), made_global(TABLE, WEST, 2)
    east, west = ExchangeCache(), ExchangeCache()
    ask(east, west, AdvertisedTables([here]), AdvertisedTables([there]))
    changed = made_global(TABLE, EAST, 7)
    _, heard, answered = ask(east, west, AdvertisedTables([changed]), AdvertisedTables([]))
    assert (heard, answered) == (named(changed), {})


def test_a_region_that_has_forgotten_gets_all_tables_again() -> None:
    here, there = made_global(TABLE, EAST, 1), made_global(TABLE, WEST, 2)
    east, mine, theirs = ExchangeCache(), AdvertisedTables([here]), AdvertisedTables([there])
    ask(east, ExchangeCache(), mine, theirs)
    restarted = ExchangeCache()
    _, heard, answered = ask(east, restarted, mine, theirs)
    assert (heard, answered) == (None, named(there))
    _, heard, answered = ask(east, restarted, mine, theirs)
    assert (heard, answered) == (named(here), named(there))


def test_a_table_that_could_not_be_merged_is_sent_again() -> None:
    here = made_global(TABLE, EAST, 1)
    east, west, mine = ExchangeCache(), ExchangeCache(), AdvertisedTables([here])
    request = east.build_request(EAST, WEST, mine)
    west.receive_request(request)
    east.receive_reply(WEST, mine, west.build_reply(request, AdvertisedTables([]), error="auto-admin does not answer"))
    assert list(east.build_request(EAST, WEST, mine).tables) == mine.states
