"""A request for an AWS service that Trizone lacks gets an error that names it, in that service's protocol."""

from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from botocore.exceptions import ClientError

from tests.support.fakes.dax import decoded
from trizone import Cluster


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.mark.parametrize(
    ("client", "operation", "members", "named"),
    [
        ("resourcegroupstaggingapi", "get_resources", {}, "tagging (ResourceGroupsTaggingAPI_20170126.GetResources)"),
        ("sts", "get_session_token", {}, "sts"),
        ("s3", "list_buckets", {}, "s3"),
        ("s3", "put_object", {"Bucket": "files", "Key": "a", "Body": b"text"}, "s3"),
        ("scheduler", "list_schedules", {}, "scheduler"),
        ("route53", "list_hosted_zones", {}, "route53"),  # its paths begin with a date, as Lambda's do
        ("cloudwatch", "list_metrics", {}, "monitoring"),
        pytest.param("ec2", "describe_regions", {}, "ec2", marks=pytest.mark.slow),
    ],
)
def test_the_sdk_shows_the_name_of_the_service(cluster, client, operation, members, named):
    with pytest.raises(ClientError) as raised:
        getattr(cluster.client(client), operation)(**members)
    error = raised.value.response["Error"]
    assert error["Code"] == "UnknownOperationException"
    assert f"the AWS service {named}" in error["Message"]


def sent(url, service, data=None, **headers):
    signed = (
        f"AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/{service}/aws4_request, SignedHeaders=host, Signature=0"
    )
    try:
        with urlopen(Request(url, data, {"Authorization": signed, **headers})) as answer:
            return answer.read()
    except HTTPError as error:
        return error.read()


def test_a_proxy_may_sign_the_health_check_and_dynamodbs_requests_for_its_own_service(cluster):
    assert sent(cluster.endpoint, "execute-api").startswith(b"healthy")
    assert b"TableNames" in sent(
        cluster.endpoint, "execute-api", b"{}", **{"X-Amz-Target": "DynamoDB_20120810.ListTables"}
    )


def test_a_clients_text_is_never_markup(cluster):
    assert b"<b>" not in sent(cluster.endpoint, "iam", b"", **{"X-Amz-Target": "<b>"}) + sent(
        cluster.endpoint, "<b>", b""
    )


def test_the_error_can_be_cbor(cluster):
    body = sent(cluster.endpoint, "monitoring", b"\xa0", **{"smithy-protocol": "rpc-v2-cbor"})
    assert "the AWS service monitoring" in decoded(body)[0]["message"]
