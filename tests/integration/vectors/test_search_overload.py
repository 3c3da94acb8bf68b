"""Many searches with large results, against real processes."""

import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
import pytest
from botocore.config import Config

from bench.harness.server import running_cluster
from tests.integration.vectors.indexes import await_counts, index, item, new_table
from tests.support.launching import pids_of

SEARCHES, TOP_K, TEXT = 100, 20, "x" * 400_000


def peak_bytes(pid):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) << 10


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_a_router_holds_few_results_at_once_and_answers_gets_meanwhile(tmp_path):
    with running_cluster(tmp_path / "data") as (url, _), ThreadPoolExecutor(SEARCHES) as threads:
        keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any", "region_name": "us-east-1"}
        # On a busy machine, many searches are refused after waiting 20 s. The standard mode would retry only 35.
        config = Config(max_pool_connections=SEARCHES + 1, retries={"mode": "legacy"})
        client = boto3.client("dynamodb", endpoint_url=url, config=config, **keys)
        table = new_table(client, index())
        for place in range(2 * TOP_K):
            client.put_item(TableName=table, Item=item(str(place), place, 0, text=TEXT))
        client.put_item(TableName=table, Item=item("small"))
        await_counts(client, table, near=2 * TOP_K)
        router = pids_of(tmp_path / "data")["router-1"]
        before = peak_bytes(router)

        def search():
            found = client.search_vectors(TableName=table, IndexName="near", TopK=TOP_K, SearchVector=[{"N": "0"}] * 2)
            return [each["Score"] for each in found["SearchResults"] if each["Item"]["text"]["S"] == TEXT]

        searches = [threads.submit(search) for _ in range(SEARCHES)]
        while not all(each.done() for each in searches):
            got = client.get_item(TableName=table, Key=item("small"), ConsistentRead=True)
            assert (got["Item"], got["ResponseMetadata"]["RetryAttempts"]) == (item("small"), 0)
        assert [each.result() for each in searches] == [list(range(TOP_K))] * SEARCHES
        assert peak_bytes(router) - before < SEARCHES * TOP_K * len(TEXT) // 3
