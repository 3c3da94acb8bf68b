"""Both ways into tox's environments, without tox. tests/clients/suites/test_tox.py runs the real one."""

import os
from functools import partial
from importlib.metadata import distributions
from importlib.util import module_from_spec, spec_from_file_location
from types import SimpleNamespace

import pytest

from trizone.testing.server.tox_plugin import runs_pytest
from trizone.testing.server.tox_support import missed_environments, with_tox_support
from trizone.toolkit.local.aws_environment import dummy_environment

ENDPOINT = "http://127.0.0.1:1"
INI = "[testenv:integration]\npass_env = CI\n"
OF_INI = "testenv:integration.pass_env"


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """The plugin's folder. The current one is an empty project beside it."""
    for name in ("project", "plugin"):
        (tmp_path / name).mkdir()
    monkeypatch.chdir(tmp_path / "project")
    return tmp_path / "plugin"


def environment_of(command, folder, lists=()):
    redirected = partial(dummy_environment, endpoint=ENDPOINT, region="eu-west-2")
    return with_tox_support(command, folder, redirected, dict(lists))


def loaded_plugin(folder):
    (entry,) = next(distributions(path=[str(folder)])).entry_points.select(group="tox")
    spec = spec_from_file_location(entry.module, folder / f"{entry.module}.py")
    spec.loader.exec_module(plugin := module_from_spec(spec))
    return plugin


@pytest.mark.parametrize(
    ("command", "file", "text", "setting"),
    [
        (["tox", "-c", "service"], "service/tox.ini", INI, OF_INI),
        (["tox", "-c../other"], "../other/setup.cfg", INI, OF_INI),
        (["tox", "--conf=ci/own.ini"], "ci/own.ini", INI, OF_INI),
        (["tox", "--conf", "ci/own"], "ci/own", INI, OF_INI),
        (["sh", "-c", "cd ../other&&tox"], "../other/tox.toml", "[env.a]\npass_env = []", "env.a.pass_env"),
        (["make", "test"], "a/b/pyproject.toml", "[tool.tox.env.a]\npass_env = []", "tool.tox.env.a.pass_env"),
        (["tox", "--root", "a"], "a/tox.ini", "[testenv:py3{10-12}]\npassenv = A", "testenv:py311.passenv"),
    ],
)
def test_the_overrides_reach_a_configuration_elsewhere(folder, command, file, text, setting):
    path = folder.parent / "project" / file
    path.parent.mkdir(parents=True)
    path.write_text(text)
    overrides = dict(each.split("+=") for each in environment_of(command, folder)["TOX_OVERRIDE"].split(";"))
    assert {"AWS_ENDPOINT_URL_DYNAMODB", "AWS_SHARED_CREDENTIALS_FILE"} <= set(overrides[setting].split(","))


def test_the_plugin_adds_trizones_variables_and_keeps_those_of_set_env(folder, monkeypatch):
    monkeypatch.setenv("PRIVATE", "1")
    environment = environment_of(["tox"], folder, {"PYTEST_PLUGINS": (",", "ours")})
    assert str(folder) in environment["PYTHONPATH"].split(os.pathsep)
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    variables = {"AWS_REGION": "own", "PYTEST_PLUGINS": "own"}
    hook = loaded_plugin(folder).tox_before_run_commands
    assert hasattr(hook, "tox_impl")
    hook(SimpleNamespace(environment_variables=variables))
    names = ("AWS_ENDPOINT_URL_DYNAMODB", "AWS_SHARED_CREDENTIALS_FILE", "AWS_REGION", "PYTEST_PLUGINS", "PRIVATE")
    assert [variables.get(name) for name in names] == [ENDPOINT, os.devnull, "own", "own,ours", None]


def test_the_plugin_notes_each_environment_whose_pytest_has_missed_trizone(folder):
    environment_of(["tox"], folder)
    plugin = loaded_plugin(folder)
    (folder / f"{plugin.LOADED_PREFIX}{b'unit'.hex()}").touch()
    for name, program in (("unit", "pytest"), ("lint", "ruff"), ("integration", "pytest")):
        outcome = SimpleNamespace(exit_code=0, request=SimpleNamespace(cmd=[program]))
        plugin.tox_after_run_commands(SimpleNamespace(name=name), [outcome])
    assert missed_environments(folder) == ["integration"]


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("/bin/pytest -m slow", True),
        ("env -i A=b pytest", True),
        ("coverage run -m pytest", True),
        ("python -m pip install pytest", False),
        ("pytest --version", False),
    ],
)
def test_only_a_run_of_tests_counts_as_pytest(command, expected):
    assert runs_pytest(command.split()) == expected
