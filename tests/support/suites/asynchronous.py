"""A suite with aiobotocore and PynamoDB, and with moto's server."""

import asyncio
import urllib.request

import aiobotocore.endpoint
import aiobotocore.session
import boto3
import pytest
from aiobotocore.config import AioConfig
from moto import mock_aws
from moto.server import ThreadedMotoServer
from pynamodb.attributes import UnicodeAttribute
from pynamodb.models import Model
from shop import definition, tables


def create(**options):
    async def call():
        async with aiobotocore.session.get_session().create_client("dynamodb", "eu-west-2", **options) as client:
            await client.create_table(**definition())

    asyncio.run(call())
    assert tables() == ["orders"]


@pytest.mark.parametrize("proxies", [None, {"http": "http://127.0.0.1:1"}])
@mock_aws
def test_a_plain_client(proxies):
    create(config=AioConfig(proxies=proxies))


@mock_aws
def test_a_patch_that_only_understands_motos_responses(monkeypatch):
    async def convert(response, _operation):
        body = response.raw.getvalue()
        monkeypatch.setattr(type(response), "content", property(lambda _: asyncio.sleep(0, body)))
        return {"headers": response.headers, "status_code": response.status_code, "body": body, "context": {}}

    monkeypatch.setattr(aiobotocore.endpoint, "convert_to_response_dict", convert)
    monkeypatch.setitem(globals(), "tables", lambda read=tables: monkeypatch.undo() or read())
    create()


@mock_aws
def test_imports_at_the_same_time_read_motos_bucket():
    (s3 := boto3.client("s3", "us-east-1")).create_bucket(Bucket="barn")
    s3.put_object(Bucket="barn", Key="empty", Body="")
    source = {"S3BucketSource": {"S3Bucket": "barn"}, "InputFormat": "DYNAMODB_JSON"}

    async def call():
        async with aiobotocore.session.get_session().create_client("dynamodb", "eu-west-2") as client:
            wanted = (definition() | {"TableName": name} for name in ("one", "two"))
            await asyncio.gather(*(client.import_table(**source, TableCreationParameters=each) for each in wanted))
            return [each["ImportStatus"] for each in (await client.list_imports())["ImportSummaryList"]]

    assert asyncio.run(call()) == ["COMPLETED"] * 2


@pytest.mark.trizone_off
def test_a_marked_test_does_not_reach_aws():
    with pytest.raises(RuntimeError, match="no mock"):
        create(aws_access_key_id="any", aws_secret_access_key="any")


def test_motos_server_without_credentials():
    (server := ThreadedMotoServer("127.0.0.1", 0)).start()
    url = "http://{}:{}".format(*server.get_host_and_port())
    create(endpoint_url=url)
    urllib.request.urlopen(f"{url}/moto-api/reset", b"").close()
    server.stop()
    assert tables() == []


class Order(Model):
    id = UnicodeAttribute(hash_key=True)

    class Meta:
        table_name, region = "orders", "eu-west-2"


@pytest.mark.parametrize("name", "ab")
@mock_aws
def test_pynamodb(name):
    Order.create_table()
    Order(name).save()
    assert ([each.id for each in Order.scan()], tables()) == ([name], ["orders"])
