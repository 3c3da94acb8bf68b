"""1,000 tables on real processes, with one core busy. `bench.elections` measures the same faults."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from bench.elections import GATHERED, Nodes, create_tables
from bench.harness.busy import busy_core
from bench.harness.calls import call
from bench.harness.requests import key_of
from bench.harness.server import impairments, running_cluster

TABLES = 1000


def count_up(endpoint, names):
    """Add one to a counter in every table; the values that they have then."""

    def add(name):
        update = {"UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
        answer = call(
            endpoint, "UpdateItem", {"TableName": name, "Key": key_of(0), "ReturnValues": "ALL_NEW", **update}
        )
        return int(answer["Attributes"]["n"]["N"])

    with ThreadPoolExecutor(8) as pool:
        return set(pool.map(add, names))


@pytest.mark.soak(minutes=4)
@pytest.mark.slow
@pytest.mark.timeout(1200)
def test_a_thousand_tables_survive_a_stall_a_death_and_a_restart(tmp_path, report):
    data = tmp_path / "data"
    with running_cluster(data, GATHERED) as (endpoint, _):
        names, nodes = create_tables(endpoint, TABLES), Nodes(data, TABLES)
        assert count_up(endpoint, names) == {1}
        with busy_core():
            report.say(f"{TABLES} tables: all led {nodes.stall():.1f} s after a stall")
            assert count_up(endpoint, names) == {2}
            report.say(f"{TABLES} tables: all led {nodes.kill_leader():.1f} s after the leading node's death")
            assert count_up(endpoint, names) == {3}
    with busy_core(), running_cluster(data, GATHERED) as (endpoint, _):
        report.say(f"{TABLES} tables: all led {nodes.recovery():.1f} s after the restarted cluster was ready")
        assert count_up(endpoint, names) == {4}
    assert impairments(data) == []
