"""A service whose address does not exist yet exits with a code that makes systemd start it again."""

import configparser
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.extended

UNIT = Path(__file__).parents[4] / "deploy" / "systemd" / "trizone@.service"
MISSING = "192.0.2.1:7000"  # reserved for documentation; binding to it fails locally and sends nothing
ADMIN = 'auto_admins = ["{admin}"]\n'
SETTINGS = {
    "storagenode": ADMIN + 'data = "data"\nname = "node"\nzone = "a"\n',
    "autoadmin": 'data = "data"\narchive = "none"\n',
    "router": ADMIN + 'auth = "warn"\ncredentials_file = "users.toml"\n',
    "replicator": ADMIN,
}


@pytest.fixture
def admin():
    """An address that refuses connections."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


@pytest.mark.rotating
@pytest.mark.parametrize("setting", ["listen", "metrics_listen"])
@pytest.mark.parametrize(
    "service", [name if name == "storagenode" else pytest.param(name, marks=pytest.mark.slow) for name in SETTINGS]
)
def test_a_missing_address_is_a_temporary_failure(service, setting, admin, tmp_path):
    settings = f'cluster_id = "c"\njoin_token = "{"t" * 32}"\n{SETTINGS[service]}{setting} = "{MISSING}"\n'
    (tmp_path / "settings.toml").write_text(settings.format(admin=admin))
    (tmp_path / "users.toml").write_text("[users]\n")
    (tmp_path / "users.toml").chmod(0o600)
    command = [sys.executable, "-m", "trizone", service, "--config", "settings.toml"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert result.stderr.endswith(f"cannot listen on {MISSING}: this machine does not have that address.\n")
    assert result.returncode == os.EX_TEMPFAIL


def test_systemd_retries_temporary_failures_without_limit():
    unit = configparser.ConfigParser(strict=False, interpolation=None)
    unit.read(UNIT)
    assert unit["Unit"]["StartLimitIntervalSec"] == "0"
    assert unit["Service"]["Restart"] == "on-failure"
    assert str(os.EX_TEMPFAIL) not in unit["Service"]["RestartPreventExitStatus"].split()
