"""The ring behind `trizone requests`, and the names of unsupported operations."""

from types import SimpleNamespace

from trizone.cluster.monitoring.request_feed import RECORDS_MAX, WATCH_SECONDS, RequestFeed, RequestRecord
from trizone.router.unsupported import UNKNOWN_MAX, UnsupportedOperations


def record(number):
    return RequestRecord(number, "GetItem", "orders", 200, "", "", 1.0, "id")


def test_each_watcher_gets_what_follows_its_cursor_and_a_count_of_what_it_lost():
    feed = RequestFeed("A", SimpleNamespace(boottime=lambda: 0))
    slow = feed.poll(b"").cursor
    for number in range(RECORDS_MAX):
        feed.add(record(number))
    late = feed.poll(b"B-3")
    assert late.requests == []
    feed.add(record(-1))
    assert feed.poll(f"B-3.{late.cursor}".encode()).requests == [record(-1)]
    page = feed.poll(slow.encode())
    assert (page.skipped, page.gap, page.requests[0]) == (1, False, record(1))
    assert feed.poll(b"A-" + b"9" * 5000).requests == []


def test_recording_stops_when_nobody_polls():
    clock = SimpleNamespace(boottime=lambda: 0)
    feed = RequestFeed("A", clock)
    assert not feed.watched
    cursor = feed.poll(b"").cursor
    assert feed.watched
    clock.boottime = lambda: WATCH_SECONDS + 1
    feed.add(record(0))
    assert not feed.watched
    page = feed.poll(cursor.encode())
    assert (page.gap, feed.poll(page.cursor.encode()).gap) == (True, False)


def test_clients_cannot_fill_the_log_or_the_labels_with_names(caplog):
    operations = UnsupportedOperations()
    for name in ("", "A\x1b[2J", "A\n", "A" * 65, "\xff"):
        assert operations.unknown("", name) == ""
    names = [operations.unknown("", f"New{number % 100}") for number in range(200)]
    assert names[:100] == names[100:]
    assert set(names) == {"", *(f"New{number}" for number in range(UNKNOWN_MAX))}
    assert operations.not_built("DescribeKinesisStreamingDestination") == "DescribeKinesisStreamingDestination"
    assert len(caplog.records) == UNKNOWN_MAX + 1
