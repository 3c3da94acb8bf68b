"""A user's tests that start children while files are mocked, or point them at a stub. No child sends a request."""

import os
import subprocess
from pathlib import Path
from unittest.mock import mock_open, patch

import pytest

DYNAMODB, STREAMS = "AWS_ENDPOINT_URL_DYNAMODB", "AWS_ENDPOINT_URL_DYNAMODB_STREAMS"
KEEP = {"TRIZONE_KEEP_ENDPOINT": "1"}


def given(environment):
    lines = subprocess.check_output("/usr/bin/env", env=environment, text=True).splitlines()
    return dict(line.split("=", 1) for line in lines)


@pytest.mark.parametrize("content", [b"bytes", "text"])
@pytest.mark.parametrize("function", ["builtins.open", "os.stat", "os.path.isfile", "os.getcwd", "pathlib.Path.open"])
def test_a_mock_sees_no_call_of_trizone(function, content):
    Path("tox.ini").write_text("[testenv:unit]\npassenv = COLOUR\n")
    with patch(function, mock_open(read_data=content)) as mocked:
        variables = given(None)
    mocked.assert_not_called()
    assert "testenv:unit.passenv+=" in variables["TOX_OVERRIDE"]


def test_a_stubs_endpoint_is_replaced(trizone_server):
    assert given({DYNAMODB: "http://127.0.0.1:7"})[DYNAMODB] == trizone_server.endpoint


@pytest.mark.parametrize("url", ["http://127.0.0.1:8", "http://localhost:8", "http://[::1]:8"])
def test_a_stubs_endpoint_is_kept_on_request(url, trizone_server):
    variables = given({DYNAMODB: url} | KEEP)
    assert (variables[DYNAMODB], variables[STREAMS]) == (url, trizone_server.endpoint)
    with patch.dict(os.environ, {DYNAMODB: url} | KEEP):
        assert given(None)[DYNAMODB] == given({"AWS_ENDPOINT_URL": url})[STREAMS] == url


@pytest.mark.parametrize("url", ["", "http://[", "https://localhost.invalid", "http://127.0.0.1@host.invalid"])
def test_no_other_endpoint_is_kept(url, trizone_server):
    assert given({DYNAMODB: url} | KEEP)[DYNAMODB] == trizone_server.endpoint
