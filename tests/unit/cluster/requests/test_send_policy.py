"""The limits by which a lane sends follow the number of requests under way."""

import pytest

from trizone.cluster.requests.send_policy import HOLD_TIMEOUT_S, SendPolicy


def limits(policy: SendPolicy) -> tuple[int, int, int]:
    return policy.read_part, policy.write_part, policy.held_max


def settled(under_way: int) -> SendPolicy:
    policy = SendPolicy()
    for _ in range(200):
        policy.sending(under_way)
    return policy


@pytest.mark.parametrize(
    ("under_way", "expected"),
    [(0, (8, 32, 32)), (1, (8, 32, 32)), (64, (22, 32, 32)), (120, (41, 60, 40)), (900, (64, 450, 300))],
)
def test_reads_leave_in_thirds_and_writes_in_halves_within_bounds(under_way, expected):
    assert limits(settled(under_way)) == expected


def test_a_new_lane_expects_much_load():
    assert limits(SendPolicy()) == (64, 96, 64)


def test_the_limits_rise_at_once_and_fall_slowly():
    policy = settled(1)
    policy.sending(320)
    assert limits(policy) == (64, 160, 106)
    policy.sending(1)
    assert limits(policy) == (64, 155, 103)


def test_the_hold_counts_from_the_last_writes_that_left():
    policy = SendPolicy()
    policy.writes_sent_at = 5.0
    assert not policy.is_hold_over(5.0 + 0.9 * HOLD_TIMEOUT_S)
    assert policy.is_hold_over(5.0 + 1.1 * HOLD_TIMEOUT_S)
