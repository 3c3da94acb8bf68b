"""When scheduled actions run, and what they leave."""

from datetime import UTC, datetime

import msgspec
import pytest
from msgspec.structs import replace

from trizone.autoadmin.catalog.scheduled_actions import with_due_actions
from trizone.cluster.catalog.scaling_activities import ScalingActivity
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import KeySchema, ScalableTarget, ScalingDimension, Table
from trizone.router.scaling.settings import with_action

TARGET = ScalableTarget(ScalingDimension("Write"), 5, 500, 0, 0)
TABLE = Table(1, "orders", 1, {}, KeySchema(("pk",)), 0, "ACTIVE")


def time(text):
    return datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp() if text else 0


NOW = time("2027-01-01T12:00:30")  # a Friday


def put(schedule, target=TARGET, name="first", minimum=10, now=NOW, **members):
    body = {"ScheduledActionName": name, "Schedule": schedule, "ScalableTargetAction": {"MinCapacity": minimum}}
    return with_action(target, body | members, now)


def run(target, now):
    table, runs = with_due_actions(replace(TABLE, scaling=(target,)), now)
    return table.scaling[0], runs.get(target.dimension, [])


@pytest.mark.parametrize(
    ("schedule", "members", "first", "second"),
    [
        ("at(2027-02-01T08:00:00)", {"Timezone": "Europe/Berlin"}, "2027-02-01T07:00", ""),
        ("at(2026-02-01T08:00:00)", {}, "", ""),
        ("rate(2 hours)", {}, "2027-01-01T12:00:30", "2027-01-01T14:00:30"),
        ("rate(1 day)", {"StartTime": time("2026-05-05T06:00")}, "2027-01-02T06:00", "2027-01-03T06:00"),
        ("rate(1 day)", {"EndTime": NOW + 60}, "2027-01-01T12:00:30", ""),
        ("cron(0 2 * * ? *)", {"StartTime": time("2027-01-05T06:00")}, "2027-01-05T06:00", "2027-01-06T02:00"),
        ("cron(5/20 * * * ? *)", {}, "2027-01-01T12:05", "2027-01-01T12:25"),
        ("cron(0 8 ? * mon-fri *)", {}, "2027-01-04T08:00", "2027-01-05T08:00"),
        ("cron(0 8 ? * 7-1 *)", {}, "2027-01-02T08:00", "2027-01-03T08:00"),
        ("cron(0 0 L * ? *)", {}, "2027-01-31", "2027-02-28"),
        ("cron(0 0 LW * ? *)", {}, "2027-01-29", "2027-02-26"),
        ("cron(0 0 1W MAY,AUG ? *)", {}, "2027-05-03", "2027-08-02"),
        ("cron(0 0 ? * 6L *)", {}, "2027-01-29", "2027-02-26"),
        ("cron(0 0 ? * 2#5 *)", {}, "2027-03-29", "2027-05-31"),
        ("cron(0 0 29 2 ? 2027-2030)", {}, "2028-02-29", ""),
        ("cron(0 0 30 2 ? *)", {}, "", ""),
        ("cron(30 2 27-29 3 ? *)", {"Timezone": "Europe/Berlin"}, "2027-03-27T01:30", "2027-03-29T00:30"),
        ("cron(30 2 31 10 ? 2027)", {"Timezone": "Europe/Berlin"}, "2027-10-31T00:30", ""),
    ],
)
def test_the_first_two_runs(schedule, members, first, second):
    target = put(schedule, **members)
    assert target.actions[0].due == time(first)
    assert run(target, time(first) - 1) == (target, [])
    after, runs = run(target, time(first) or NOW)
    assert (after.actions[0].due, after.minimum, len(runs)) == (time(second), *((10, 1) if first else (5, 0)))


@pytest.mark.parametrize(
    "schedule",
    [
        *("hourly", "rate(0 days)", "rate(1 week)", "at(2027-02-30T00:00:00)", "at(0001-01-01T00:00:00)"),
        *("cron(0 2 * * ?)", "cron(60 2 * * ? *)", "cron(0 2 1 * MON *)", "cron(0 2 ? * ? *)", "cron(*/0 2 * * ? *)"),
    ],
)
def test_a_wrong_schedule_is_refused(schedule):
    with pytest.raises(ApiError, match="chedule expression"):
        put(schedule)


@pytest.mark.parametrize("zone", ["Mars/Olympus", "../zone", "Europe"])
def test_an_unknown_time_zone_is_refused(zone):
    with pytest.raises(ApiError, match="time zone"):
        put("rate(1 day)", Timezone=zone)


@pytest.mark.parametrize(
    ("back", "order"), [("2029-06-01T09:00", ["down", "up"]), ("2029-06-01T21:00", ["up", "down"])]
)
def test_after_downtime_each_action_runs_once_in_the_order_of_its_last_time(back, order):
    target = put("cron(* 20 * * ? *)", put("cron(0 8 * * ? *)", name="up", minimum=100), name="down", minimum=7)
    target, runs = run(target, time(back))
    assert ([each.name for each in runs], target.minimum) == (order, {"up": 100, "down": 7}[order[-1]])
    assert run(target, time(back)) == (target, [])


def test_a_run_during_suspension_is_not_made_up():
    target, runs = run(replace(put("rate(1 day)"), schedule_suspended=True), NOW)
    assert (target.minimum, runs, run(replace(target, schedule_suspended=False), NOW + 1)[1]) == (5, [], [])


def test_a_minimum_above_the_maximum_fails():
    target, runs = run(put("rate(1 day)", minimum=501), NOW)
    assert (target.minimum, runs[0].failure) == (5, "Maximum capacity cannot be less than minimum capacity")


def test_putting_the_same_action_again_does_not_repeat_its_run():
    target, _ = run(put("rate(1 day)"), NOW)
    assert put("rate(1 day)", target, now=NOW + 5) == target


def test_a_target_has_at_most_200_actions():
    target = TARGET
    for number in range(200):
        target = put("rate(1 day)", target, str(number))
    put("rate(2 days)", target, "7")
    with pytest.raises(ApiError, match="at most 200"):
        put("rate(1 day)", target)


def test_activities_are_readable_across_versions():
    released = msgspec.defstruct("Released", ["time", "before", "after", "policy"], array_like=True)
    activity = ScalingActivity(1.0, 2, 3, "")
    assert msgspec.json.decode(msgspec.json.encode(activity), type=released) == released(1.0, 2, 3, "")
    assert msgspec.json.decode(b'[1.0,2,3,""]', type=ScalingActivity) == activity
