"""The remaining time stays sensible across resumes, and a standstill is named."""

import pytest

from trizone.cluster.forecast import STALL_S, Forecast, outlook


def followed(states, step_s=1):
    """Return a forecast that has seen one state in each step, and the time of the last."""
    forecast = Forecast()
    for number, state in enumerate(states):
        forecast.observe(number * step_s, *(state if isinstance(state, tuple) else (state,)))
    return forecast, (len(states) - 1) * step_s


def steady(first, last):
    return [number / 1000 for number in range(first, last + 1)]


@pytest.mark.parametrize(
    "states",
    [
        pytest.param(steady(0, 600), id="steady"),
        pytest.param([0, *steady(540, 600)], id="a new observer sees the jump to a checkpoint"),
        pytest.param([*steady(500, 700), *steady(590, 600)], id="it goes back"),
        pytest.param([*steady(500, 595), *[0.595] * 5_000, *steady(596, 600)], id="after a long outage"),
        pytest.param([*steady(0, 20), *((each, "later") for each in steady(540, 600))], id="a stage is skipped"),
        pytest.param([0, (0, "later"), *((each, "later") for each in steady(540, 600))], id="a stage resumes"),
    ],
)
def test_the_estimate_follows_the_speed(states):
    forecast, now = followed(states)
    assert (forecast.remaining_s(now), forecast.stalled_s(now)) == (pytest.approx(400, abs=2), 0)


@pytest.mark.parametrize(
    ("states", "step_s", "remaining_s"),
    [
        pytest.param([0, 1e-7, 2e-7], 0.1, None, id="small tables finish before a large one reports"),
        pytest.param([0, 0.1, 0.2, 0.3], 0.2, None, id="too short"),
        pytest.param(steady(0, 30), 1, None, id="too little"),
        pytest.param([number / 100 for number in range(11)], 1, 90, id="a tenth in ten seconds"),
        pytest.param([number / 100_000 for number in range(81)], 1, 99_920, id="little in over a minute"),
    ],
)
def test_there_is_no_estimate_until_enough_is_measured(states, step_s, remaining_s):
    forecast, now = followed(states, step_s)
    assert forecast.remaining_s(now) == pytest.approx(remaining_s, abs=1)


def test_the_estimate_forgets_an_earlier_speed():
    forecast, now = followed([*steady(0, 300), *(0.3 + number / 10_000 for number in range(3_001))])
    assert forecast.remaining_s(now) == pytest.approx(4_000, rel=0.01)


def test_work_with_long_steps_has_an_estimate_between_them():
    forecast, now = followed(steady(0, 3), step_s=200)
    assert (forecast.remaining_s(now + 199), forecast.stalled_s(now + 199)) == (pytest.approx(199_400, abs=2), 0)


@pytest.mark.parametrize("states", [[0], steady(0, 100)])
def test_work_that_stands_still_has_no_estimate(states):
    forecast, now = followed(states)
    assert forecast.stalled_s(now + STALL_S - 1) == 0
    assert outlook(forecast.remaining_s(now + 600), forecast.stalled_s(now + 600)) == "no progress for 10 minutes"
    assert forecast.remaining_s(now + 600) is None


def test_work_that_only_saves_checkpoints_neither_stands_still_nor_has_an_estimate():
    forecast, now = followed([*steady(0, 100), *((0.1, "", number) for number in range(200))])
    assert (forecast.remaining_s(now), forecast.stalled_s(now)) == (None, 0)
