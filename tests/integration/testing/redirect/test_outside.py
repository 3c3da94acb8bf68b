"""`trizone run --pytest`. tests/clients/suites has a real project on Python 3.10."""

import sys
import sysconfig
from pathlib import Path

import pytest

from tests.support.suites.running import run_python, run_suite

RUN = ("trizone", "run", "--pytest")
# Without `site`, Python knows no editable installation. The first entry of the path is the checkout.
WITHOUT_TRIZONE = f'PYTHONPATH="${{PYTHONPATH#*:}}:{sysconfig.get_path("purelib")}" {sys.executable} -S -m pytest -q'
REPLACES_PATH = f"PYTHONPATH=src:{sysconfig.get_path('purelib')}"
EXTENDS_PATH = f'{REPLACES_PATH}:"${{PYTHONPATH#*:}}"'
USES_THE_SERVER = """
import pytest, shop, sys
def test_it():
    assert shop.tables() == []
    assert not {"msgspec", "orjson", "grpc"} & sys.modules.keys()
    with pytest.raises(ImportError, match="needs Trizone in the project's own environment"):
        import trizone.router
"""
STARTS_PYTEST = """
import shop, subprocess, sys
def test_it():
    shop.tables()
    subprocess.run([sys.executable, "-S", "-m", "pytest", "inner.py"], check=True)
"""


@pytest.mark.rotating
def test_the_workers_of_a_project_without_trizone_are_redirected(tmp_path):
    output = run_suite(tmp_path, *RUN, "--", "sh", "-c", f"{WITHOUT_TRIZONE} workers.py -k 'ordinary or nested'")
    assert "2 passed" in output, output


@pytest.mark.extended
def test_a_project_gets_only_the_plugin(tmp_path):
    (tmp_path / "test_it.py").write_text(USES_THE_SERVER)
    output = run_suite(tmp_path, *RUN, "--", "sh", "-c", WITHOUT_TRIZONE)
    assert "Trizone served 1 request.\n1 passed" in output, output


@pytest.mark.slow
def test_a_project_without_the_decoder_gets_it_from_the_installation(tmp_path):
    purelib, libraries = sysconfig.get_path("purelib"), tmp_path / ".libraries"
    libraries.mkdir()
    for each in Path(purelib).iterdir():
        if not each.name.startswith("webencodings"):
            (libraries / each.name).symlink_to(each)
    (tmp_path / "test_it.py").write_text(
        "import shop\nfrom trizone.cluster.runtime.text_decoding import decode_text\n"
        "def test_it(): assert (shop.tables(), decode_text('a'.encode('utf-16'))) == ([], 'a')"
    )
    output = run_suite(tmp_path, *RUN, "--", "sh", "-c", WITHOUT_TRIZONE.replace(purelib, str(libraries)))
    assert "1 passed" in output, output


@pytest.mark.slow
@pytest.mark.parametrize("autoloads", ["", "1"])
def test_an_installed_plugin_is_loaded_once(tmp_path, autoloads):
    (tmp_path / "test_it.py").write_text("import shop\ndef test_it(trizone_cluster): shop.tables()")
    command = ("env", f"PYTEST_DISABLE_PLUGIN_AUTOLOAD={autoloads}", sys.executable, "-m", "pytest", "-q")
    output = run_suite(tmp_path, *RUN, "--", *command)
    assert output.count("Trizone served 1 request.\n1 passed") == 1, output


@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        (("--ci", "true"), 1, "Error: no pytest has loaded Trizone's plugin."),
        pytest.param(("true",), 0, "Warning: no pytest has loaded Trizone's plugin.", marks=pytest.mark.slow),
        pytest.param(("--port", "8000"), 2, "--port does not go with --pytest", marks=pytest.mark.slow),
    ],
)
def test_a_run_that_cannot_work_says_why(tmp_path, words, code, text):
    done = run_python(tmp_path, *RUN, *words)
    assert (done.returncode, text in done.stdout) == (code, True), done.stdout


@pytest.mark.slow
@pytest.mark.parametrize("more", ["", "-p xdist -n1"])
def test_a_command_may_set_its_own_options_for_pytest(tmp_path, more):
    (tmp_path / "conftest.py").write_text("import trizone.suite\ntrizone.suite.server()")
    (tmp_path / "test_it.py").write_text("import shop\ndef test_it(): assert shop.tables() == []")
    output = run_suite(tmp_path, *RUN, "--", "sh", "-c", f"PYTEST_ADDOPTS=-x {WITHOUT_TRIZONE} {more}")
    assert "Trizone served 1 request.\n1 passed" in output, output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "text", "variables", "options"),
    [
        ("pytest.ini", "[pytest]\npythonpath = own", REPLACES_PATH, ""),
        ("pyproject.toml", "[tool.pytest]\npythonpath = ['own']", f"{REPLACES_PATH} PYTEST_PLUGINS=", "-p xdist -n1"),
        ("pytest.ini", "[pytest]\naddopts = -o pythonpath=own", REPLACES_PATH, "-p mine"),
        ("pytest.ini", "[pytest]\npythonpath = own\naddopts = -p mine", EXTENDS_PATH, ""),
        ("pytest.ini", "[pytest]\npythonpath = other", EXTENDS_PATH, "-o pythonpath=own"),
    ],
    ids=range(5),
)
def test_a_script_may_set_pythonpath_beside_the_projects_setting(tmp_path, file, text, variables, options):
    for module in ("src/app.py", "own/mine.py"):
        (tmp_path / module).parent.mkdir()
        (tmp_path / module).touch()
    (tmp_path / file).write_text(text)
    (tmp_path / "test_it.py").write_text("import app, mine, shop\ndef test_it(): assert shop.tables() == []")
    output = run_suite(tmp_path, *RUN, "--", "sh", "-c", f"{variables} {sys.executable} -S -m pytest -q {options}")
    assert "Trizone served 1 request.\n1 passed" in output, output


@pytest.mark.slow
def test_a_pytest_that_a_test_starts_gets_no_options(tmp_path):
    (tmp_path / "inner.py").write_text("def test_it(): pass")
    (tmp_path / "test_it.py").write_text(STARTS_PYTEST)
    output = run_suite(tmp_path, *RUN, "--ci", "--", "sh", "-c", WITHOUT_TRIZONE)
    assert "Trizone served 1 request.\n1 passed" in output, output


@pytest.mark.extended_once
@pytest.mark.parametrize(("options", "key"), [((), "any"), (("--keep-credentials",), "private")])
def test_a_run_hides_keys_from_the_whole_command(tmp_path, options, key):
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws/credentials").write_text("[default]\naws_access_key_id = private\naws_secret_access_key = b\n")
    shows = "import boto3; print('key', boto3.Session().get_credentials().access_key)"
    assert f"key {key}" in run_python(tmp_path, *RUN, *options, "--", sys.executable, "-c", shows).stdout
