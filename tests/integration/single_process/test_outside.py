"""`trizone run --pytest`. tests/clients/suites has a real project on Python 3.10."""

import sys
import sysconfig

import pytest

from tests.support.suites.running import run_python, run_suite

RUN = ("trizone", "run", "--pytest")
# Without `site`, Python knows no editable installation. The first entry of the path is the checkout.
WITHOUT_TRIZONE = f'PYTHONPATH="${{PYTHONPATH#*:}}:{sysconfig.get_path("purelib")}" {sys.executable} -S -m pytest -q'
USES_THE_SERVER = """
import pytest, shop, sys
def test_it():
    assert shop.tables() == []
    assert not {"msgspec", "orjson", "grpc"} & sys.modules.keys()
    with pytest.raises(ImportError, match="needs Trizone in the project's own environment"):
        import trizone.router
"""


@pytest.mark.extended
def test_a_project_gets_only_the_plugin(tmp_path):
    (tmp_path / "test_it.py").write_text(USES_THE_SERVER)
    output = run_suite(tmp_path, *RUN, "--", "sh", "-c", WITHOUT_TRIZONE)
    assert "Trizone served 1 request.\n1 passed" in output, output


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
