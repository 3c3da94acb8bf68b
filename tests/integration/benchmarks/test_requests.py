"""The benchmarks of what requests cost."""

import json
import re
import time
from itertools import islice
from unittest.mock import patch

import pytest
import uvloop

from bench.comparison import COMPARISON
from bench.harness.calls import prepare
from bench.harness.load import all_of, run
from bench.harness.modes import deployed_cluster
from bench.harness.requests import WORKLOADS, Requests
from tests.support.sources import HAS_GIT

ONE_PAIR = "--workloads put --pairs 1 --seconds 0.5 --connections 4"


@pytest.mark.extended
def test_authentication_is_timed_for_each_kind_of_user(output_of):
    assert len(re.findall(r"verify +[\d.]+ µs +judge +[\d.]+ µs", output_of("bench.authentication --seconds 0"))) == 3


@pytest.mark.extended
def test_messages_are_timed_on_both_transports(output_of):
    assert re.match(r"grpcio .*: \d+ µs.*\na local socket: \d+ µs", output_of("bench.messages", WARM_UP=1, MESSAGES=9))


@pytest.mark.slow
def test_make_bench_measures_a_cluster_of_its_own(output_of):
    tables = output_of("bench.__main__ --connections 1 --seconds 0.05", WARM_UP_S=0).strip().split("\n\n")
    for (mode, count), table in zip((("default", 3), ("deployed", 3), ("deployed", 100)), tables, strict=True):
        title, _, *rows = table.splitlines()
        assert title == f"{mode} mode, partitions: {count}"
        assert [(row[:14].strip(), row.split()[-1]) for row in rows] == [(name, "0") for name in WORKLOADS]


@pytest.mark.slow
@pytest.mark.usefixtures("output_of")
def test_a_deployed_cluster_takes_every_workload_but_only_with_current_signatures():
    with deployed_cluster([]) as (endpoint, _, _):

        def errors(requests):
            return uvloop.run(run(endpoint, all_of(requests), 1)).errors

        made = Requests(endpoint, "items")
        prepare(endpoint, made.table)
        assert errors(made.loading()) == 0
        with patch("time.time", return_value=time.time() - 3_600):
            expired = made.loading()[0]
            workloads = {name: made.workload(name, make) for name, make in COMPARISON.items()}
        assert errors([expired, made.raw("ListTables", {})]) == 2, "the policy does not allow ListTables"
        assert not [name for name, requests in workloads.items() if errors(list(islice(requests, 2)))]


@pytest.mark.slow
@pytest.mark.skipif(not HAS_GIT, reason="needs a git clone")
def test_a_commit_is_compared_in_pairs(output_of):
    output = output_of(f"bench.pairs HEAD {ONE_PAIR} --partitions 2")
    assert re.search(r"partitions: 2, connections: 4\nnew / old .*\nput +\d", output)


@pytest.mark.slow
def test_the_comparison_with_peers_writes_its_figures(output_of, tmp_path):
    """With an empty list of peers, it installs no other server."""
    sizes = {"WARM_UP_S": 0, "PEERS": (), "WITH_OWN_TABLE": {}, "COMPARISON": {"put 1 KB": COMPARISON["put 1 KB"]}}
    output_of(f"bench.peers --rounds 1 --seconds 0.1 --out {tmp_path}/peers", **sizes)
    rounds = json.loads((tmp_path / "peers.json").read_text())["rounds"]
    assert rounds["put 1 KB"].keys() == {"trizone", "trizone deployed"}
