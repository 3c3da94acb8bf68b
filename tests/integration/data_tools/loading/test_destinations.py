"""`table copy` and `table import` write to AWS only when told to, and warn of other servers. All are on loopback."""

import json
import socket
from pathlib import Path

import pytest

from tests.integration.data_tools.loading.copy_sides import orders
from trizone.data_tools.loading import worker
from trizone.data_tools.loading.options import ImportOptions
from trizone.errors import CommandError
from trizone.toolkit.client.destination import server_kind
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended

AWS_ID = "A" * 26 + "VV4KQNSO5AEMVJF66Q9ASUAAJG"
AWS_HEADERS = {"Server": "Server", "x-amzn-RequestId": AWS_ID}


@pytest.mark.parametrize(
    ("host", "headers", "kind"),
    [
        ("dynamodb.eu-west-1.amazonaws.com", {}, "aws"),
        ("DynamoDB-FIPS.us-gov-west-1.amazonaws.com.", {}, "aws"),
        ("dynamodb.cn-north-1.amazonaws.com.cn", {}, "aws"),
        ("111122223333.ddb.us-east-1.api.aws", {}, "aws"),
        ("vpce-1a-2b.dynamodb.us-east-1.vpce.amazonaws.com", {"server": "Trizone"}, "aws"),
        ("127.0.0.1", {"server": "Server"}, "aws"),
        ("tunnel.example", {"server": "nginx", "x-amzn-requestid": AWS_ID}, "aws"),
        ("trizone-1.us-east-1.elb.amazonaws.com", {"server": "awselb/2.0", "x-trizone-cluster": "1"}, "trizone"),
        ("ec2-1-2-3-4.compute-1.amazonaws.com", {"server": "Trizone"}, "trizone"),
        ("dynamodb.us-east-1.amazonaws.com.example", {}, "other"),
        ("dynamodb", {"server": "Jetty(12.0.14)", "x-amzn-requestid": "A" * 52}, "other"),
    ],
)
def test_a_server_is_known_by_its_name_or_its_headers(host, headers, kind):
    assert server_kind(host, headers) == kind


@pytest.fixture(params=["copy", "import"])
def command(request, sides):
    """The words that write three items to an endpoint, which must follow them."""
    sides.source.create("orders", orders(3))
    Path("orders.json").write_text("\n".join(json.dumps({"Item": item}) for item in orders(3)))
    if request.param == "copy":
        return ["table", "copy", "--from", sides.source.url, "--endpoint"]
    return ["table", "import", "orders.json", "--key", "id", "--endpoint"]


@pytest.mark.rotating
def test_a_name_of_aws_is_refused_without_a_look_up(sides, command, monkeypatch):
    """The loopback address stands in for such a name."""
    monkeypatch.setattr("trizone.toolkit.client.destination.aws_region_in", {"127.0.0.1": "eu-west-1"}.get)
    for name in ("gethostbyname", "getaddrinfo", "create_connection"):
        monkeypatch.setattr(socket, name, lambda *_, **__: pytest.fail("the network was used"))
    assert sides.run(*command, sides.destination.url) == 2
    assert "--write-to-aws" in sides.err
    assert not sides.source.calls


def test_the_headers_of_aws_need_the_option(sides, command):
    sides.destination.health_headers = AWS_HEADERS
    assert sides.run(*command, sides.destination.url, "--append") == 2
    assert f"{sides.destination.url} is DynamoDB on AWS, so nothing was written" in sides.err
    assert not sides.destination.calls
    assert sides.run(*command, sides.destination.url, "--write-to-aws") == 0
    assert "cost money" in sides.err
    assert sides.destination.items() == orders(3)


def test_another_server_gets_a_warning_and_the_items(sides, command):
    sides.destination.health_headers = {}
    assert sides.run(*command, sides.destination.url) == 0
    assert sides.err == f"The destination {sides.destination.url} is not Trizone.\n"
    assert sides.destination.items() == orders(3)
    assert sides.run(*command, sides.destination.url) == 2
    assert f"already has items at {sides.destination.url}" in sides.err


def test_trizone_gets_no_warning(sides, command):
    assert sides.run(*command, str(sides.destination.client.endpoint)) == 0
    assert sides.err == ""


def test_a_copy_names_both_sides_first_even_if_it_is_refused(sides):
    sides.destination.health_headers = AWS_HEADERS
    assert sides.copy() == 2
    assert sides.out == f"Copying from {sides.source.url} to {sides.destination.url}.\n"


async def test_the_consoles_import_does_not_write_to_aws(sides, tmp_path):
    sides.destination.health_headers = AWS_HEADERS
    (tmp_path / "rows.csv").write_text("id\n1\n")
    job = worker.ImportJob(parse_endpoint(sides.destination.url), {}, Path("rows.csv"), ImportOptions(key=("id", "S")))
    with pytest.raises(CommandError, match="DynamoDB on AWS"):
        await worker.import_in_worker(job, tmp_path, print)
    assert not sides.destination.calls
