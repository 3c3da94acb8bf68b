"""The control plane of a cluster with `size` tables."""

import time
from functools import partial
from typing import Any

from bench.width.cases import commands
from bench.width.clusters import Setup
from bench.width.trial import Case, Trial

CYCLES = 10
IDLE_S = 3
CALMING_S = 10
"""New partitions take more CPU than old ones for about so long."""


def _have_tables(trial: Trial) -> list[str]:
    """Create or delete tables until the cluster has `size` of them, and return their names."""
    names: list[str] = []
    start: dict[str, Any] = {}
    while True:
        page = trial.cluster.call("ListTables", **start)
        names += page["TableNames"]
        if "LastEvaluatedTableName" not in page:
            break
        start = {"ExclusiveStartTableName": page["LastEvaluatedTableName"]}
    for name in names[trial.size :]:
        trial.cluster.delete_table(name)
    created = [trial.cluster.new_table() for _ in range(trial.size - len(names))]
    if len(created) > CYCLES:
        time.sleep(CALMING_S)
    return names[: trial.size] + created


def _create(trial: Trial) -> None:
    _have_tables(trial)
    with trial.measuring(CYCLES):
        for _ in range(CYCLES):
            trial.cluster.new_table()


def _delete(trial: Trial) -> None:
    _have_tables(trial)
    names = [trial.cluster.new_table() for _ in range(CYCLES)]
    with trial.measuring(CYCLES):
        for name in names:
            trial.cluster.delete_table(name)


def _describe(trial: Trial) -> None:
    names = _have_tables(trial)
    trial.send("DescribeTable", lambda serial: {"TableName": names[serial % len(names)]})


def _list(trial: Trial) -> None:
    _have_tables(trial)
    trial.send("ListTables", lambda _: {})


def _status(trial: Trial) -> None:
    _have_tables(trial)
    commands.status(trial)


def _rest(trial: Trial) -> None:
    _have_tables(trial)
    with trial.measuring(counts_idle=True) as sample:
        time.sleep(IDLE_S)
    sample.units = sample.ended - sample.began


_case = partial(Case, size=10, setup=Setup.MANY_TABLES)
CASES = [
    _case("tables-create", _create, unit="table"),
    _case("tables-delete", _delete, unit="table"),
    _case("tables-describe", _describe, plain="get"),
    _case("tables-list", _list, plain="get"),
    _case("tables-status", _status, unit="run"),
    _case("tables-idle", _rest, unit="second"),
]
