"""A retried BatchWriteItem writes no member twice, however the router groups the members."""

import uuid

import pytest

from tests.integration.threaded_services import ThreadedServices
from trizone.router import gateway
from trizone.router.apis.dynamodb import batch_write_item
from trizone.router.core.context import RequestContext

MEMBERS = 6


class RetriedBatch:
    """Members of one partition, sent with the same operation ids each time. The last deletes a missing item."""

    def __init__(self, client):
        self._client, self._table = client, f"t{uuid.uuid4().hex}"
        self._keys = [{"pk": {"S": "p"}, "sk": {"S": str(number)}} for number in range(MEMBERS)]
        self._is_retry = False
        client.create_table(
            TableName=self._table,
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
            AttributeDefinitions=[{"AttributeName": each, "AttributeType": "S"} for each in ("pk", "sk")],
        )

    def send(self, *, cut=0, members=MEMBERS):
        """`cut` groups the members as the router does after a split before that member."""
        requests = [{"PutRequest": {"Item": {**key, "by": {"S": "batch"}}}} for key in self._keys[:-1]]
        requests.append({"DeleteRequest": {"Key": self._keys[-1]}})
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(RequestContext, "_source", lambda _: self._table.encode())
            patch.setattr(gateway, "may_be_retry", lambda _: self._is_retry)
            if cut:
                patch.setattr(batch_write_item, "_grouped", lambda places, _: [places[:cut], places[cut:]])
            items = {self._table: requests[:members]}
            answer = self._client.batch_write_item(RequestItems=items, ReturnConsumedCapacity="TOTAL")
        self._is_retry = True
        assert answer["UnprocessedItems"] == {}
        assert answer["ConsumedCapacity"][0]["CapacityUnits"] == members

    def overwrite(self):
        for key in self._keys:
            self._client.put_item(TableName=self._table, Item={**key, "by": {"S": "put"}})

    def last_writers(self):
        return [item["by"]["S"] for item in self._client.scan(TableName=self._table, ConsistentRead=True)["Items"]]


@pytest.fixture(scope="module")
def cluster():
    with ThreadedServices() as cluster:
        yield cluster


@pytest.fixture
def batch(cluster):
    return RetriedBatch(cluster.client)


@pytest.mark.parametrize("cut", [0, 1, 3, 5])
def test_a_batch_that_is_regrouped_after_a_split_writes_nothing_twice(batch, cut):
    batch.send()
    batch.overwrite()
    batch.send(cut=cut)
    assert batch.last_writers() == ["put"] * MEMBERS


def test_a_retry_writes_only_the_members_that_did_not_arrive(batch):
    batch.send(members=3)
    batch.overwrite()
    batch.send()
    assert batch.last_writers() == ["put"] * 3 + ["batch"] * 2
