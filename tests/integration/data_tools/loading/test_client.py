"""The blocking client against a real router."""

import zlib
from contextlib import closing
from types import SimpleNamespace

from trizone import Cluster
from trizone.data_tools.loading.schema import schema_with_keys
from trizone.toolkit.client import dynamo_client
from trizone.toolkit.client.target import parse_endpoint


def test_an_update_whose_response_is_corrupted_is_applied_once(monkeypatch):
    def wrong_at_first(content):
        checked.append(content)
        return zlib.crc32(content) + (len(checked) == 1)

    checked, key = [], {"TableName": "counters", "Key": {"id": {"S": "a"}}}
    with Cluster() as cluster, closing(dynamo_client.DynamoClient(parse_endpoint(cluster.endpoint))) as client:
        client.create_and_wait(schema_with_keys({"id": "S"}).request | {"TableName": "counters"})
        monkeypatch.setattr(dynamo_client, "zlib", SimpleNamespace(crc32=wrong_at_first))
        client.call("UpdateItem", key, UpdateExpression="ADD n :one", ExpressionAttributeValues={":one": {"N": "1"}})
        assert len(checked) == 2
        assert client.call("GetItem", key, ConsistentRead=True)["Item"]["n"] == {"N": "1"}
