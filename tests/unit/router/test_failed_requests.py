"""When the failures of a table's requests count as lasting."""

from collections import Counter

import pytest

from trizone.router.admin.failed_requests import TABLES_REPORTED, FailedRequests


def reported(seconds, failing_every, *, quiet_s=0, table=lambda _: "orders"):
    """Answer ten requests a second, of which every so many fails, and then only successes for `quiet_s`."""
    answered = Counter()
    failures = FailedRequests(answered.copy)
    for number in range(10 * (seconds + quiet_s)):
        answered[table(number)] += 1
        if number < 10 * seconds and number % failing_every == 0:
            failures.add(table(number), "node-a", number / 10)
    return failures.lasting(seconds + quiet_s)


@pytest.mark.parametrize(
    ("seconds", "failing_every", "quiet_s", "is_lasting"),
    [(8, 1, 0, False), (12, 1, 0, True), (30, 19, 0, True), (60, 100, 0, False), (30, 1, 9, True), (30, 1, 11, False)],
)
def test_a_share_counts_if_it_is_large_and_long_enough_and_goes_on(seconds, failing_every, quiet_s, is_lasting):
    assert bool(reported(seconds, failing_every, quiet_s=quiet_s)) == is_lasting


def test_a_report_covers_at_most_the_last_minute():
    (report,) = reported(300, 2)
    assert (report.table, report.seconds, report.failed, dict(report.nodes)) == ("orders", 60, 300, {"node-a": 300})
    assert report.requests == pytest.approx(600, abs=1)


def test_failures_that_are_spread_over_many_tables_are_reported_together():
    assert [each.table for each in reported(30, 10, table=lambda number: f"table-{number}")] == [""]


def test_only_the_worst_tables_are_reported():
    assert len(reported(60, 1, table=lambda number: f"table-{number % 50}")) == TABLES_REPORTED


def test_failures_in_bursts_last_from_one_burst_to_the_next():
    """Threads that all wait for one node time out together."""
    answered = Counter()
    failures = FailedRequests(answered.copy)
    for now in range(200):
        for _ in range(32 if now % 25 == 0 and now <= 100 else 0):
            answered["orders"] += 1
            failures.add("orders", "node-a", now)
        assert bool(failures.lasting(now)) == (25 <= now <= 135), now


def test_earlier_successes_do_not_hide_the_failures_of_clients_that_have_slowed_down():
    answered = Counter()
    failures = FailedRequests(answered.copy)
    failures.add("orders", "node-a", 0)
    answered["orders"] += 200_000
    for now in range(20, 50):
        answered["orders"] += 2
        failures.add("orders", "node-a", now)
    assert [(each.failed, each.seconds) for each in failures.lasting(50)] == [(30, 30)]


def test_rare_failures_of_batches_are_not_measured_by_the_table_s_few_other_requests():
    answered = Counter()
    failures = FailedRequests(answered.copy)
    for now in range(0, 30, 5):
        answered.update({"": 10_000, "orders": 1})
        failures.add("orders", "node-a", now, is_batch=True)
    assert not failures.lasting(30)
