"""Runs the scheduled actions of auto scaling that are due.

A *target* has the minimum and maximum capacity of one *dimension*, the read or write units of a table or index. Its
*actions* set those bounds on a schedule. An action's `due` is the time of its next run, or 0 for never, and `ran` is
when `due` was last advanced. In each periodic turn, autoadmin/scaling.py calls `due_targets` and `with_due_actions`.

Every region runs the actions of all targets of a global table, so that their copies stay equal without an exchange.
"""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from trizone.cluster.catalog.scaling_activities import ScheduledRun
from trizone.cluster.catalog.schedules import first_run, last_and_next_run
from trizone.dynamo.errors import ApiError
from trizone.dynamo.scaling import with_target
from trizone.dynamo.table import ScalableTarget, ScalingDimension, ScheduledAction, Table

TURN_ACTIONS: Final = 200
"""A turn of auto-admin takes no more targets once it has this many due actions, so that the leader keeps its lease."""
CLOCK_CORRECTION_S: Final = 3 * 3600
"""If `ran` is further in the future than this, the clock was wrong then, and the next run is computed anew.

After a smaller step back, `due` stays, so that no run is repeated.
"""


def due_targets(tables: Iterable[Table], now: float) -> set[tuple[int, ScalingDimension]]:
    """The table ids and targets for this turn: those that have waited longest."""
    # For each target with due actions: (the earliest due time, their number, the target's key).
    waiting = [
        (min(due), len(due), (table.id, target.dimension))
        for table in tables
        if table.status == "ACTIVE"
        for target in table.scaling
        if target.actions and (due := [each.due for each in target.actions if _is_due(each, now)])
    ]
    chosen, actions = set(), 0
    for _, count, key in sorted(waiting, key=lambda each: each[0]):
        if actions >= TURN_ACTIONS:
            break
        chosen.add(key)
        actions += count
    return chosen


def with_due_actions(
    table: Table, due: set[tuple[int, ScalingDimension]], now: float
) -> tuple[Table, dict[ScalingDimension, list[ScheduledRun]]]:
    """The table after the runs of its `due_targets`, which is the same object if it has none, and the runs in order."""
    runs = {}
    for target in table.scaling if due else ():
        if (table.id, target.dimension) in due:
            changed, runs[target.dimension] = _run(target, now)
            table = with_target(table, target.dimension, changed)
    return table, runs


def _is_due(action: ScheduledAction, now: float) -> bool:
    return 0 < action.due <= now or action.ran > now + CLOCK_CORRECTION_S


def _run(target: ScalableTarget, now: float) -> tuple[ScalableTarget, list[ScheduledRun]]:
    """Run the target's due actions in order of time, and return the new target and a record of each run.

    An action that has missed several runs makes up only the last. While the schedule is suspended, actions advance
    without running.
    """
    actions, due = {action.name: action for action in target.actions}, []
    for action in (each for each in target.actions if _is_due(each, now)):
        failure = ""
        try:
            # The times of the run to make now and of the next; 0 for none. A clock correction only reschedules.
            last, following = last_and_next_run(action, now) if 0 < action.due <= now else (0, first_run(action, now))
        except ApiError as error:  # the schedule cannot be evaluated here: record a failed run, and plan no more
            last, following, failure = now, 0, f"{error.message} on auto-admin, and put the action again"
        actions[action.name] = replace(action, due=following, ran=now)
        if last:
            due.append((last, ScheduledRun(action.name, action.minimum, action.maximum, failure)))
    target, runs = replace(target, actions=tuple(actions.values())), []
    for _, run in () if target.schedule_suspended else sorted(due, key=lambda each: each[0]):
        minimum, maximum = run.minimum or target.minimum, run.maximum or target.maximum
        if maximum < minimum:
            runs.append(replace(run, failure="Maximum capacity cannot be less than minimum capacity"))
            continue
        runs.append(run)
        if not run.failure:
            target = replace(target, minimum=minimum, maximum=maximum, bounds_changed=now)
    return target, runs
