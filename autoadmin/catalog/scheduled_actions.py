"""Runs the scheduled actions of auto scaling that are due.

Every region runs those of all targets of a global table, so that their copies stay equal without an exchange.
"""

from __future__ import annotations

from msgspec.structs import replace

from trizone.cluster.catalog.scaling_activities import ScheduledRun
from trizone.cluster.catalog.schedules import last_and_next_run
from trizone.dynamo.errors import ApiError
from trizone.dynamo.scaling import with_target
from trizone.dynamo.table import ScalableTarget, ScalingDimension, Table


def with_due_actions(table: Table, now: float) -> tuple[Table, dict[ScalingDimension, list[ScheduledRun]]]:
    """The table after the runs, which is the same object if none was due, and the runs of each target in order."""
    runs = {}
    for target in table.scaling if table.status == "ACTIVE" else ():
        if target.actions and any(0 < action.due <= now for action in target.actions):
            changed, runs[target.dimension] = _run(target, now)
            table = with_target(table, target.dimension, changed)
    return table, runs


def _run(target: ScalableTarget, now: float) -> tuple[ScalableTarget, list[ScheduledRun]]:
    """An action that has missed several runs makes up only the last."""
    actions, due = {action.name: action for action in target.actions}, []
    for action in (each for each in target.actions if 0 < each.due <= now):
        failure = ""
        try:
            last, following = last_and_next_run(action, now)
        except ApiError as error:
            last, following, failure = action.due, 0, f"{error.message} on auto-admin, and put the action again"
        actions[action.name] = replace(action, due=following)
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
