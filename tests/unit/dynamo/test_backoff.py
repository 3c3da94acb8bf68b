"""Delays double up to their limit."""

from random import Random

from trizone.dynamo.backoff import Backoff


def test_delays_double_up_to_the_limit_and_start_again_after_a_reset():
    backoff = Backoff(0.5, 3)
    assert [backoff.next() for _ in range(5)] == [0.5, 1, 2, 3, 3]
    backoff.reset()
    assert (backoff.retries, backoff.next()) == (0, 0.5)


def test_an_endless_outage_does_not_overflow_the_delay():
    backoff = Backoff(0.5, 3)
    assert max(backoff.next() for _ in range(5_000)) == 3


def test_jitter_only_shortens_a_delay():
    backoff = Backoff(10, 10, Random(1))
    delays = {backoff.next() for _ in range(100)}
    assert len(delays) == 100
    assert 6 <= min(delays) < max(delays) <= 10
