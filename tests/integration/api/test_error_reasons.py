"""Routers name an error's reason in a header, in each protocol."""

import pytest
from botocore.exceptions import ClientError

from tests.integration.api.streams import create, key
from trizone import Cluster


def reason_header(call, **request):
    with pytest.raises(ClientError) as raised:
        call(**request)
    return raised.value.response["ResponseMetadata"]["HTTPHeaders"].get("x-trizone-reason")


def test_only_errors_with_a_reason_have_the_header():
    with Cluster(lazy_partitions=False) as cluster:
        client, stacks = cluster.client(), cluster.client("cloudformation")
        create(client, name="orders")
        assert reason_header(client.put_item, TableName="orders", Item=key("")) == "empty-key"
        assert reason_header(stacks.describe_stacks, StackName="missing") == "no-such-stack"
        assert reason_header(client.describe_table, TableName="missing") is None
