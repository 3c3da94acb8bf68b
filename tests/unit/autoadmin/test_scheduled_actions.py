"""When scheduled actions run, and what they leave."""

from datetime import UTC, datetime

import msgspec
import pytest
from msgspec.structs import replace

from trizone.api.scaling.settings import with_action
from trizone.autoadmin.catalog.scheduled_actions import TURN_ACTIONS, due_targets, with_due_actions
from trizone.autoadmin.scaling import _with_activity
from trizone.cluster.catalog.scaling_activities import ScalingActivity
from trizone.cluster.catalog.schedules import last_and_next_run
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import KeySchema, ScalableTarget, ScalingDimension, Table

TARGET = ScalableTarget(ScalingDimension("Write"), 5, 500, 0, 0)
TABLE = Table(1, "orders", 1, {}, KeySchema(("pk",)), 0, "ACTIVE")


def time(text):
    return datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp() if text else 0


NOW = time("2027-01-01T12:00:30")  # a Friday


def put(schedule, target=TARGET, name="first", minimum=10, now=NOW, **members):
    body = {"ScheduledActionName": name, "Schedule": schedule, "ScalableTargetAction": {"MinCapacity": minimum}}
    return with_action(target, body | members, now)


def run(target, now):
    table = replace(TABLE, scaling=(target,))
    table, runs = with_due_actions(table, due_targets([table], now), now)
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
        ("cron(* 2 ? 3 1L *)", {"Timezone": "Europe/Berlin"}, "", ""),
        ("cron(10,40 2 3 10 ? 2027)", {"Timezone": "Australia/Lord_Howe"}, "2027-10-02T15:40", ""),
        ("cron(30 6 * * 2 *)", {}, "2027-01-04T06:30", "2027-01-11T06:30"),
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


@pytest.mark.parametrize(
    ("schedule", "back", "last", "following"),
    [
        ("cron(0 8 ? * MON-FRI *)", "2029-06-03T12:00", "2029-06-01T06:00", "2029-06-04T06:00"),
        ("cron(0 8 * * ? 2027)", "2029-06-03T12:00", "2027-12-31T07:00", ""),
        ("cron(30 2 * * ? *)", "2027-03-28T12:00", "2027-03-27T01:30", "2027-03-29T00:30"),
        ("cron(50 * * * ? *)", "2027-10-31T01:10", "2027-10-31T00:50", "2027-10-31T02:50"),
    ],
)
def test_the_last_missed_run_and_the_next(schedule, back, last, following):
    (action,) = put(schedule, Timezone="Europe/Berlin").actions
    assert last_and_next_run(action, time(back)) == (time(last), time(following))


def test_a_turn_takes_a_bounded_number_of_actions_and_the_oldest_first():
    targets = {number: put("rate(1 day)", now=NOW - number) for number in range(1000)}
    tables = [replace(TABLE, id=number, scaling=(target,)) for number, target in targets.items()]
    assert sorted(number for number, _ in due_targets(tables, NOW)) == list(targets)[-TURN_ACTIONS:]


@pytest.mark.parametrize("schedule", ["cron(0 8 * * ? *)", "at(2027-01-02T08:00:00)"])
def test_a_small_step_back_repeats_nothing_and_a_corrected_clock_resumes_the_schedule(schedule):
    first = time("2027-01-02T08:00")
    target, _ = run(put(schedule), first)
    assert run(run(target, first - 3600)[0], first) == (target, [])
    target, runs = run(run(put(schedule), time("2035-01-01"))[0], NOW)
    assert (target.actions[0].due, runs, run(target, NOW)) == (first, [], (target, []))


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


def test_an_activity_gets_its_own_millisecond_but_not_the_time_of_a_wrong_clock():
    activity = ScalingActivity(NOW, 2, 3, "")
    assert _with_activity([activity], activity)[0].time > NOW + 0.001
    assert _with_activity([replace(activity, time=NOW + 86_400)], activity)[0].time == NOW


def test_activities_are_readable_across_versions():
    released = msgspec.defstruct("Released", ["time", "before", "after", "policy"], array_like=True)
    activity = ScalingActivity(1.0, 2, 3, "")
    assert msgspec.json.decode(msgspec.json.encode(activity), type=released) == released(1.0, 2, 3, "")
    assert msgspec.json.decode(b'[1.0,2,3,""]', type=ScalingActivity) == activity
