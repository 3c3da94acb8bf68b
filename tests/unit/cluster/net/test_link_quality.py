"""Which evidence makes a link narrow, lossy or silent."""

import pytest

from trizone.cluster.net.link_quality import FAILED_S, LOSS_WINDOW_S, PROBE_BYTES, SAMPLE_AGE_MAX_S, LinkQuality


def probed(*seconds):
    quality = LinkQuality()
    quality.worked()
    for now, each in enumerate(seconds):
        quality.probed(each, now)
    return quality


def lose(quality, *times):
    for now in times:
        quality.worked()
        quality.failed(now)
    return quality


@pytest.mark.parametrize(
    ("seconds", "fault"),
    [
        ((), None),
        ((2,), None),
        ((2, 2), "narrow"),
        ((0.01, 2), None),
        ((0.01, 0.01, 2, 2), "narrow"),
        ((2, 2, 0.01), "narrow"),
        ((2, 2, 0.01, 0.01), None),
        ((0.9, 0.9, 0.9), None),
    ],
)
def test_most_of_the_last_three_probes_decide(seconds, fault):
    assert probed(*seconds).fault(5) == fault


def test_old_probes_say_nothing():
    assert probed(2, 2).transfer_s(2 + SAMPLE_AGE_MAX_S) is None


def test_only_traffic_that_keeps_the_link_busy_excuses_slow_probes():
    busy, idle = probed(2, 2), probed(2, 2)
    busy.carried(20 * PROBE_BYTES, 1.0, 2)
    idle.carried(20 * PROBE_BYTES, 0.01, 2)
    assert (busy.transfer_s(3), idle.transfer_s(3), busy.transfer_s(10)) == (0.1, FAILED_S, FAILED_S)


@pytest.mark.parametrize(
    ("losses", "now", "fault"),
    [
        ((0, 1), 2, None),
        ((0, 1, 2), 3, "lossy"),
        ((0, 1, 2), 3 + LOSS_WINDOW_S, None),
        ((0, 15, 30), 31, None),
        ((0, 1, 2, 21, 40), 50, "lossy"),
    ],
)
def test_repeated_breaks_make_a_link_lossy_until_they_stop(losses, now, fault):
    assert lose(LinkQuality(), *losses).fault(now) == fault


def test_a_process_that_keeps_restarting_has_no_lossy_link():
    quality = probed(2, 2)
    for now in range(3, 9):
        lose(quality, now)
        for _ in range(3):
            quality.failed(now)
        assert quality.fault(now) == "silent"
    quality.worked()
    assert (quality.fault(9), quality.transfer_s(9)) == (None, None)
