"""`docker run trizone` serves a whole cluster; the image's other commands keep to the rule on authentication."""

import os
import subprocess
from contextlib import contextmanager

import pytest
from botocore.exceptions import ClientError

from tests.compose.engine import docker
from tests.compose.ledger import TABLE, connect, create
from tests.support.launching import finished
from tests.support.programs import needs
from tests.support.waiting import eventually

pytestmark = [
    pytest.mark.skipif(
        "DOCKER_HOST" not in os.environ, reason="as root, run tools/system-packages full; make test-compose"
    ),
    needs("docker"),
    pytest.mark.timeout(400),
]
ENDPOINT = "http://127.0.0.1:8010"
ITEM = {"id": {"S": "a"}}


@pytest.fixture(scope="module", autouse=True)
def image():
    docker("build", "-f", "deploy/Dockerfile", "-t", "trizone", ".")


def wait_until_healthy(name):
    eventually(
        lambda: docker("inspect", "--format", "{{.State.Health.Status}}", name).strip() == "healthy",
        timeout=60,
        step=0.2,
    )


@contextmanager
def container(*options):
    name = docker("run", "--detach", "-p", "127.0.0.1:8010:8000", *options, "trizone").strip()
    try:
        wait_until_healthy(name)
        yield name
    finally:
        docker("rm", "--force", "--volumes", name)


def test_one_container_serves_and_keeps_its_data_over_a_restart():
    with container("--read-only", "--cap-drop", "ALL", "--volume", "/data", "--env", "TRIZONE_AUTH=off") as name:
        client = connect(ENDPOINT, ("any", "any"))
        create(client)
        client.put_item(TableName=TABLE, Item=ITEM)
        assert TABLE in finished("status", "--port", "8010").stdout
        assert TABLE in docker("exec", name, "trizone", "tables")
        docker("stop", name)
        assert docker("wait", name) == "0\n"
        docker("start", name)
        wait_until_healthy(name)
        assert client.get_item(TableName=TABLE, Key=ITEM, ConsistentRead=True)["Item"] == ITEM


@pytest.mark.slow
def test_the_environment_turns_authentication_on_and_the_printed_command_creates_a_user():
    with container("--env", "TRIZONE_AUTH=enforce") as name:
        with pytest.raises(ClientError, match="UnrecognizedClient"):
            connect(ENDPOINT, ("any", "any")).list_tables()
        (line,) = [line for line in docker("logs", name).splitlines() if "user create" in line]
        key, secret = (each.partition("=")[2] for each in docker(*line.split()[1:]).split())
        assert connect(ENDPOINT, (key, secret)).list_tables()["TableNames"] == []


@pytest.mark.parametrize(
    "command", ["trizone up --host 0.0.0.0", "-e TRIZONE_CLUSTER_ID=c -e TRIZONE_LISTEN=0.0.0.0:8000 trizone router"]
)
def test_other_commands_of_the_image_need_authentication(command):
    ended = subprocess.run(["docker", "run", "--rm", *command.split()], capture_output=True, text=True, timeout=60)
    assert ended.returncode == 2
    assert "enforce" in ended.stderr
