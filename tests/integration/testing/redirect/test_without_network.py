"""The manual's recipe for CI without a network."""

import os
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.programs import needs
from tests.support.sources import ROOT

TESTS = """
import boto3, pytest, socket
def test_it():
    assert boto3.client("dynamodb", "eu-west-2").list_tables()["TableNames"] == []
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", {port}))
"""


@pytest.mark.extended
@needs("unshare", "ip")
def test_the_recipe_reaches_trizone_but_no_server_outside(tmp_path):
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment = {"PATH": path, "HOME": str(tmp_path), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    if subprocess.run("unshare -rn ip link set lo up", shell=True, env=environment, capture_output=True).returncode:
        pytest.skip("needs permission to create a network namespace")
    (recipe,) = re.findall(r"^unshare .*", (ROOT / "docs/using/away-from-aws.md").read_text(), re.MULTILINE)
    with socket.create_server(("127.0.0.1", 0)) as outside:
        (tmp_path / "test_it.py").write_text(TESTS.format(port=outside.getsockname()[1]))
        done = subprocess.run(recipe, shell=True, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert (done.returncode, "Trizone served 1 request." in done.stdout) == (0, True), done.stdout + done.stderr
