"""Bursts of every kind of request against real processes, with boto3's default retries."""

import json
from concurrent.futures import ThreadPoolExecutor

import boto3
import pytest
from botocore.config import Config

from bench.harness.server import running_cluster
from tests.integration.overload_kinds import KINDS, UNIQUE, load_tables
from tests.support.tiers import tiered

THREADS = 64


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("overload") / "data") as (url, _):
        load_tables(url.rstrip("/"))
        yield url.rstrip("/")


def burst(endpoint, kind, rounds):
    operation, body = KINDS[kind](endpoint)
    service = "dynamodbstreams" if operation == "GetRecords" else "dynamodb"
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any", "region_name": "us-east-1"}
    client = boto3.client(service, endpoint_url=endpoint, config=Config(max_pool_connections=THREADS), **keys)
    text = json.dumps(body)

    def send(number):
        return client._make_api_call(operation, json.loads(text.replace(UNIQUE, f"{kind} {number}")))

    with ThreadPoolExecutor(THREADS) as threads:
        answers = list(threads.map(send, range(rounds * THREADS)))
    assert not [each for each in answers if each.get("UnprocessedItems") or each.get("UnprocessedKeys")]
    return answers


@pytest.mark.parametrize("rounds", tiered(slow=[1], soak=[3]))
@pytest.mark.parametrize("kind", KINDS)
def test_threads_of_each_kind_finish_without_an_error(endpoint, kind, rounds):
    assert {each["ResponseMetadata"]["HTTPStatusCode"] for each in burst(endpoint, kind, rounds)} == {200}
