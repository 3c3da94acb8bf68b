"""The advice for a missing extra fits the installation, and needs no clone."""

import json
import os
import shlex
import sys
from importlib.metadata import PathDistribution

import pytest

from tests.support.packaging import PROJECT
from trizone.errors import CommandError
from trizone.operator_tools.launcher import console
from trizone.toolkit.local import extras

METADATA = """Name: trizone
Requires-Dist: orjson>=3.10
Requires-Dist: nicegui<5,>=4.2; extra == "console"
Requires-Dist: shtab>=1.14; extra == "completion"
"""
UV, PIPX, PLAIN = "uv-receipt.toml", "pipx_metadata.json", "pyvenv.cfg"
UV_TOOL = "uv tool install --force --python {}.{}".format(*sys.version_info)
PIPX_TOOL = f"pipx install --force --python {shlex.quote(os.path.realpath(sys.executable))}"
GIT = {"url": "https://example.com/trizone", "vcs_info": {"vcs": "git", "commit_id": "abc"}}
TAG = {"url": "file://{folder}", "vcs_info": {"vcs": "git", "requested_revision": "v1"}, "subdirectory": "db"}
GONE = {"url": "file:///removed/trizone.whl", "archive_info": {}}


def advice(folder, marker, origin):
    prefix, details = folder / "trizone", folder / "trizone.dist-info"
    for each in (prefix, details, folder / "my clone"):
        each.mkdir()
    (prefix / marker).touch()
    (details / "METADATA").write_text(METADATA)
    if origin:
        (details / "direct_url.json").write_text(json.dumps(origin).replace("{folder}", str(folder)))
    return extras.install_command("console", ["aws", "console"], PathDistribution(details), prefix)


@pytest.mark.parametrize(
    ("marker", "origin", "expected"),
    [
        (UV, GIT, f"{UV_TOOL} 'trizone[aws,console] @ git+https://example.com/trizone'"),
        (UV, TAG, UV_TOOL + " 'trizone[aws,console] @ git+file://{folder}@v1#subdirectory=db'"),
        (UV, {"url": "https://example.com/t.whl"}, f"{UV_TOOL} 'trizone[aws,console] @ https://example.com/t.whl'"),
        (UV, {"url": "file://{folder}/my%20clone", "dir_info": {}}, UV_TOOL + " '{folder}/my clone[aws,console]'"),
        (UV, {"url": "file://{folder}", "dir_info": {"editable": True}}, UV_TOOL + " --editable {folder}[aws,console]"),
        (PIPX, GIT, f"{PIPX_TOOL} 'trizone[aws,console] @ git+https://example.com/trizone'"),
        (PIPX, GONE, "pipx inject trizone 'nicegui<5,>=4.2'"),
        (PLAIN, GIT, "{python} -m pip install 'nicegui<5,>=4.2'"),
        (PLAIN, None, "{python} -m pip install 'nicegui<5,>=4.2'"),
    ],
)
def test_the_command_fits_the_installation(tmp_path, marker, origin, expected):
    words = [each.format(folder=tmp_path, python=sys.executable) for each in shlex.split(expected)]
    assert advice(tmp_path, marker, origin) == words


def test_a_tool_of_uv_whose_wheel_is_gone_gets_the_library_without_pip(tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "pip", None)
    assert advice(tmp_path, UV, GONE) == ["uv", "pip", "install", "--python", sys.executable, "nicegui<5,>=4.2"]


def test_the_console_names_its_library(monkeypatch):
    monkeypatch.setitem(sys.modules, "nicegui", None)
    with pytest.raises(CommandError, match=r"needs the extra trizone\[console\]\. Run: .* install 'nicegui"):
        console.check_installed()


def test_every_extra_for_users_is_known():
    assert extras.MODULES.keys() == PROJECT["optional-dependencies"].keys() - {"dev"}
