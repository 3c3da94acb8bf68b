"""The writer that the manual starts against Compose."""

import subprocess
import sys

from tests.support.sources import ROOT
from tests.support.waiting import eventually


def test_it_continues_with_the_table_of_an_earlier_run(trizone_cluster, trizone_client):
    trizone_client.create_table(
        TableName="orders",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )
    environment = dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "any") | {
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ENDPOINT_URL": trizone_cluster.endpoint,
    }
    with subprocess.Popen([sys.executable, ROOT / "examples" / "order_writer.py"], env=environment) as writer:
        try:
            eventually(lambda: writer.poll() is not None or trizone_client.scan(TableName="orders")["Count"])
            assert writer.poll() is None
        finally:
            writer.kill()
