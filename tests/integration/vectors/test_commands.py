"""The commands keep a table's vector indexes, or say that they leave them out."""

import json
import signal
import subprocess
import sys
import tomllib

import pytest

from tests.integration.vectors.indexes import TENANT, await_counts, described, index, item, new_table
from tests.support.samples import stacks
from trizone import Cluster
from trizone.__main__ import main

pytestmark = pytest.mark.extended

ITEMS = [item("a", 1, 2, tenant="t"), item("b", 3, 4), item("c", tenant="t")]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as running:
        yield running


@pytest.fixture
def table(cluster):
    client = cluster.client()
    name = new_table(client, index(), index("own", SearchSchema=[TENANT], Projection={"ProjectionType": "KEYS_ONLY"}))
    for each in ITEMS:
        client.put_item(TableName=name, Item=each)
    return name


@pytest.fixture
def trizone(cluster, capsys, monkeypatch, tmp_path):
    def run(*words, at=cluster, code=0):
        assert main([*words, *(["--endpoint", at.endpoint] if at else [])]) == code, capsys.readouterr()
        return capsys.readouterr()

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setattr(sys, "path", list(sys.path))
    handler = signal.getsignal(signal.SIGTERM)
    yield run
    signal.signal(signal.SIGTERM, handler)


def layouts(cluster, table):
    await_counts(cluster.client(), table, near=2, own=1)
    return {name: each | {"IndexArn": ""} for name, each in described(cluster.client(), table).items()}


def test_an_export_comes_back_with_its_indexes(cluster, table, trizone):
    trizone("table", "export", table, "exported")
    trizone("table", "import", "exported", "--name", "imported")
    assert layouts(cluster, "imported") == layouts(cluster, table)


@pytest.mark.slow
def test_a_copy_a_seed_and_its_reset_have_the_indexes(cluster, table, trizone, tmp_path):
    trizone("table", "export", table, f"seed/{table}")
    with Cluster(seed=tmp_path / "seed") as other:
        assert layouts(other, table) == layouts(cluster, table)
        other.reset()
        assert layouts(other, table) == layouts(cluster, table)
    with Cluster() as other:
        trizone("table", "copy", "--from", cluster.endpoint, table, at=other)
        assert layouts(other, table) == layouts(cluster, table)


def test_a_backfill_checks_vectors_before_it_writes(cluster, table, trizone, tmp_path):
    source = "def fits(item): return {'v': [5, 6]} | item\ndef is_short(item): return {'v': [5]} | item\n"
    (tmp_path / "embedding.py").write_text(source)
    words = ("table", "backfill", table, "--write-units", "1000", "--transform")
    assert "Expected: 2, Actual: 1" in "".join(trizone(*words, "embedding.py:is_short", "--dry-run", code=1))
    trizone(*words, "embedding.py:fits")
    await_counts(cluster.client(), table, near=3, own=2)


def test_a_design_leaves_them_out(table, trizone, tmp_path):
    (tmp_path / "stack.json").write_text(stacks.template(Shop=stacks.table(**stacks.vectors("near", schema=["a"]))))
    live = trizone("design", "init", "--table", table, code=1)
    template = trizone("design", "init", "stack.json", at=None, code=1)
    for name, key, (text, warnings) in ((table, "pk", live), ("Shop", "id", template)):
        assert tomllib.loads(text)["tables"] == {name: {"partition_key": key}}
        assert f"The vector index near of {name} is left out" in warnings


@pytest.mark.slow
def test_advice_leaves_them_out(cluster, table):
    words = [sys.executable, "-m", "trizone", "design", "advise", "--endpoint", cluster.endpoint, "--json"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            assert "Watching" in process.stderr.readline()
            cluster.client().put_item(TableName=table, Item=ITEMS[0])
            cluster.client().search_vectors(TableName=table, IndexName="near", SearchVector=ITEMS[0]["v"]["L"], TopK=1)
        finally:
            process.send_signal(signal.SIGINT)
        report = json.loads(process.communicate(timeout=60)[0])
    assert (process.returncode, [each["name"] for each in report["patterns"]]) == (1, [f"PutItem {table}"])
    assert report["observed"]["missed"] == [f"The advice leaves out the vector indexes of {table}."]


def test_status_and_splits_know_them_and_hot_keys_do_not(cluster, table, trizone):
    def partitions():
        shown = [each["table"] for each in json.loads(trizone("status", "--json").out)["partitions"]]
        return [shown.count(f"{table}/{name}") for name in ("near", "own")]

    layouts(cluster, table)
    before = partitions()
    assert "has no HASH attribute" in trizone("partition", "split", f"{table}/near", "--at", "a", code=1).err
    trizone("partition", "split", f"{table}/near")
    trizone("partition", "split", f"{table}/own", "--at", "t")
    assert partitions() == [count + 1 for count in before]
    layouts(cluster, table)
    assert "near" not in trizone("table", "hot", table).out
