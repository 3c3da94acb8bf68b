"""`tools/install` chooses its Python by how that was built, and gives uv the settings of pip."""

import os
import subprocess
import sys
import tomllib
import zipfile

import pytest
from uv import find_uv_bin

from tests.support.sources import ROOT
from tools.python_rank import OLDEST_VERSION, rank
from tools.with_pip_settings import parse_settings, uv_environment, uv_options

WITH_PIP_SETTINGS = (sys.executable, ROOT / "tools/with_pip_settings.py")
OPTIMISED = {"CONFIG_ARGS": "'--enable-shared' '--enable-optimizations'"}


def test_optimised_pythons_come_first_and_untested_ones_last():
    plain = rank((3, 14), "/opt/python", {"CONFIG_ARGS": "'--enable-shared'"})
    assert rank((3, 14), "/usr", {}) == rank((3, 14), "/opt/python", OPTIMISED) < plain
    assert plain < rank((3, 15), "/usr", OPTIMISED)
    assert plain < rank((3, 14), "/usr", OPTIMISED | {"Py_GIL_DISABLED": 1})


def test_no_python_is_chosen_that_pip_would_refuse():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    assert project["requires-python"] == ">={}.{}".format(*OLDEST_VERSION)


def test_variables_beat_the_section_install_which_beats_the_global_one():
    lines = [":env:.cert='a'", ":env:.proxy=''", "download.no-index='1'", "global.cert='b'", "global.proxy='c'"]
    lines += ["install.cert='d'", "install.proxy='e=f'"]
    assert parse_settings("\n".join(lines)) == {"cert": "a", "proxy": "e=f"}


@pytest.mark.parametrize(
    ("settings", "inherited", "expected"),
    [
        ({"find-links": "~/a\n/b"}, {}, {"UV_FIND_LINKS": os.path.expanduser("~/a,/b")}),
        ({"extra-index-url": "a\nb"}, {}, {"UV_EXTRA_INDEX_URL": "a b", "UV_INDEX_STRATEGY": "unsafe-best-match"}),
        ({"timeout": "59.9"}, {}, {"UV_HTTP_TIMEOUT": "60"}),
        ({"cert": "pip.pem"}, {"SSL_CERT_FILE": "all.pem"}, {"SSL_CERT_FILE": "pip.pem"}),
        ({"index-url": "pip"}, {"UV_INDEX_URL": "uv"}, {"UV_INDEX_URL": "uv"}),
        ({"index-url": "pip"}, {"UV_INDEX_URL": ""}, {"UV_INDEX_URL": "pip"}),
    ],
)
def test_settings_become_variables(settings, inherited, expected):
    assert uv_environment(settings, inherited) == expected


def test_the_other_name_of_the_index_setting_counts():
    assert parse_settings(":env:.pypi-url='mirror'\nglobal.index-url='other'") == {"index-url": "mirror"}


def test_settings_without_a_variable_become_options():
    settings = {"no-index": "True", "require-hashes": "False", "constraint": "a.txt b.txt"}
    assert uv_options(settings) == ["--no-index", "--constraint=a.txt", "--constraint=b.txt"]


def test_uv_does_not_run_if_the_settings_are_not_understood():
    listing = "global.index-url: unquoted"
    done = subprocess.run([*WITH_PIP_SETTINGS, "echo", "ran"], input=listing, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (1, "")


def test_uv_installs_from_the_index_in_the_configuration_of_pip(tmp_path):
    wheel = tmp_path / "index/private/private-1-py3-none-any.whl"
    wheel.parent.mkdir(parents=True)
    wheel.with_name("index.html").write_text(f'<a href="{wheel.name}">{wheel.name}</a>')
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr("private.py", "")
        archive.writestr("private-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: private\nVersion: 1\n")
        archive.writestr("private-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        archive.writestr("private-1.dist-info/RECORD", "private.py,,\n")
    variables = {"PIP_CONFIG_FILE": os.devnull, "PIP_INDEX_URL": (tmp_path / "index").as_uri()}
    listing = subprocess.check_output([sys.executable, "-m", "pip", "config", "list"], env=variables)
    options = ["--offline", "--no-cache", "--no-config", "--python", sys.executable, "--target", tmp_path / "target"]
    command = [*WITH_PIP_SETTINGS, find_uv_bin(), "pip", "install", *options, "private"]
    subprocess.run(command, input=listing, env={}, check=True)
    assert (tmp_path / "target/private.py").exists()
