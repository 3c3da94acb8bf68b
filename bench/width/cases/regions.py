"""Global tables of both kinds, and a copy between regions. Their figures include the CPU of all three regions."""

from functools import partial
from typing import Any

from bench.width.cases import items
from bench.width.cases.features import STREAM, filled_table
from bench.width.clusters import REGIONS, Setup, wait_until
from bench.width.shapes import key
from bench.width.trial import Case, Trial
from trizone.toolkit.client import connect

_REPLICA = {"ReplicaUpdates": [{"Create": {"RegionName": REGIONS[1]}}]}
_STRONG = {"MultiRegionConsistency": "STRONG", "GlobalTableWitnessUpdates": [{"Create": {"RegionName": REGIONS[2]}}]}


def _global_table(trial: Trial, label: str, **members: Any) -> str:
    """Return a table with a replica in the second region. The `members` are those of UpdateTable."""

    def is_active(table: str) -> bool:
        description = trial.cluster.describe(table)
        states = [replica.get("ReplicaStatus") for replica in description.get("Replicas", ())]
        states += [witness["WitnessStatus"] for witness in description.get("GlobalTableWitnesses", ())]
        return bool(states) and {description["TableStatus"], *states} == {"ACTIVE"}

    def create() -> str:
        table = trial.cluster.new_table(**STREAM)
        trial.cluster.call("UpdateTable", TableName=table, **_REPLICA, **members)
        wait_until(partial(is_active, table), "the replica")
        return table

    return trial.cluster.kept_table(label, create)


def _replicate(trial: Trial) -> None:
    """Put `size` records, and wait until the last has arrived. One item collection keeps their order."""
    table, partition = _global_table(trial, "eventual"), trial.cluster.new_name()
    records = [key(partition, position) | trial.shapes.record() for position in range(trial.size)]
    last = {"TableName": table, "Key": key(partition, trial.size - 1), "ConsistentRead": True}
    with connect(trial.cluster.data / REGIONS[1]).api() as far_region, trial.measuring(trial.size):
        trial.cluster.fill(table, records)
        wait_until(partial(far_region.call, "GetItem", **last), "the replication")


def _strong_put(trial: Trial) -> None:
    items.put(trial, table=_global_table(trial, "strong", **_STRONG))


def _strong_get(trial: Trial) -> None:
    items.get(trial, table=_global_table(trial, "strong", **_STRONG))


def _copy(trial: Trial) -> None:
    table, target = filled_table(trial), trial.cluster.data / REGIONS[1]
    with trial.measuring(trial.size):
        trial.command("table", "copy", table, "--from", trial.cluster.endpoint, "--data", target)


_case = partial(Case, setup=Setup.REGIONS)
CASES = [
    _case("global-replicate", _replicate, 300, unit="item"),
    _case("strong-put", _strong_put, items.PLAIN_BYTES),
    _case("strong-get", _strong_get, items.PLAIN_BYTES, "get"),
    _case("command-copy", _copy, 1_000, unit="item"),
]
