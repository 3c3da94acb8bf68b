"""A suite that starts programs in every usual way, for `--trizone` and a home with the key "private"."""

import asyncio
import multiprocessing
import os
import socket
import subprocess
import sys
from pathlib import Path
from unittest.mock import patch

import boto3
import pytest
from moto import mock_aws

AT_IMPORT = os.environ.copy()
OWN = {"PATH": os.environ["PATH"], "HOME": os.environ["HOME"], "NODE_OPTIONS": "--no-warnings"}
SHOW = ["/bin/sh", "-c", "/usr/bin/env > shown"]
WITH_PROFILE = """
import boto3
client = boto3.Session(profile_name="away").client("dynamodb", "eu-west-2")
assert client.meta.endpoint_url.startswith("http://127.0.0.1:")
client.list_tables()
"""


async def start_in_a_loop():
    await (await asyncio.create_subprocess_exec(*SHOW, env=OWN)).wait()


def start_a_worker():
    worker = multiprocessing.get_context("spawn").Process(target=os.execv, args=(SHOW[0], SHOW))
    worker.start()
    worker.join()


WITH_AN_ENVIRONMENT = {
    "own": lambda: subprocess.run(SHOW, env=OWN),
    "copied": lambda: subprocess.run(SHOW, env=AT_IMPORT | OWN),
    "bytes": lambda: subprocess.run(SHOW, env={name.encode(): value.encode() for name, value in OWN.items()}),
    "elsewhere": lambda: subprocess.run(SHOW, env=OWN | {"AWS_ENDPOINT_URL_DYNAMODB": "http://127.0.0.1:1"}),
    "asyncio": lambda: asyncio.run(start_in_a_loop()),
    "spawnve": lambda: os.spawnve(os.P_WAIT, SHOW[0], SHOW, OWN),
    "posix_spawn": lambda: os.waitpid(os.posix_spawn(SHOW[0], SHOW, OWN), 0),
}
INHERITING = {
    "subprocess": lambda: subprocess.run(SHOW),
    "system": lambda: os.system(SHOW[2]),
    "spawnv": lambda: os.spawnv(os.P_WAIT, SHOW[0], SHOW),
    "multiprocessing": start_a_worker,
}


@pytest.mark.parametrize("way", [*WITH_AN_ENVIRONMENT, *INHERITING])
def test_a_child_gets_the_endpoint_and_a_dummy_key(way, trizone_server):
    Path("shown").write_text("")
    with patch.dict(os.environ, OWN, clear=True):
        (WITH_AN_ENVIRONMENT | INHERITING)[way]()
    shown = dict(line.split("=", 1) for line in Path("shown").read_text().splitlines())
    assert shown["AWS_ENDPOINT_URL_DYNAMODB"] == shown["AWS_ENDPOINT_URL_DYNAMODB_STREAMS"] == trizone_server.endpoint
    profiles = Path(shown["AWS_SHARED_CREDENTIALS_FILE"])
    assert (shown["AWS_ACCESS_KEY_ID"], profiles.is_file(), "private" in profiles.read_text()) == ("any", True, False)
    assert shown["NODE_OPTIONS"].startswith("--no-warnings --require ")


def test_a_profile_cannot_ignore_the_endpoint():
    profile = "[profile away]\nignore_configured_endpoint_urls = true\naws_access_key_id = a\naws_secret_access_key = b"
    Path("profiles").write_text(profile)
    variables = {"AWS_CONFIG_FILE": "profiles", "AWS_MAX_ATTEMPTS": "1"}
    subprocess.run([sys.executable, "-c", WITH_PROFILE], env=AT_IMPORT | variables, check=True)


def test_the_users_key_stays_hidden_without_the_variables():
    assert boto3.Session().get_credentials().access_key == "any"
    with patch.dict(os.environ, OWN | {"AWS_EC2_METADATA_DISABLED": "true"}, clear=True):
        assert boto3.Session().get_credentials() is None


def test_no_role_is_fetched_without_the_variables():
    with socket.create_server(("127.0.0.1", 0)) as metadata:
        variables = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": f"http://127.0.0.1:{metadata.getsockname()[1]}"}
        with patch.dict(os.environ, OWN | variables, clear=True):
            assert boto3.Session().get_credentials() is None
        metadata.setblocking(False)
        with pytest.raises(BlockingIOError):
            metadata.accept()


def test_a_patched_process_id_is_no_fork(trizone_server):
    endpoint = trizone_server.endpoint
    with patch("os.getpid", return_value=1), mock_aws():
        assert trizone_server.client().list_tables()["TableNames"] == []
    assert trizone_server.endpoint == endpoint
