"""No worker of `multiprocessing` can reach AWS, whichever test comes first and however the worker starts."""

import pytest

from tests.support.suites.running import PYTEST, run_suite

EARLY_FORK_SERVER = """
import multiprocessing.forkserver, os
os.environ["AWS_SESSION_TOKEN"] = "private"
multiprocessing.set_forkserver_preload(["worker_probe"])
multiprocessing.forkserver.ensure_running()
"""
REVERSED = "def pytest_collection_modifyitems(items): items.reverse()"
ALL_METHODS = 'import os; os.environ["START_METHODS"] = "forkserver spawn fork"'
EARLY = ("-p", "early")


def test_a_fork_server_from_before_the_run_gives_its_workers_nothing_stale(tmp_path):
    (tmp_path / "early.py").write_text(EARLY_FORK_SERVER)
    output = run_suite(tmp_path, *PYTEST, *EARLY, "--trizone", "workers.py", "-k", "ordinary or keys or answers")
    assert "Trizone served 1 request.\n3 passed" in output, output


@pytest.mark.rotating
@pytest.mark.parametrize("plugin", ["", REVERSED], ids=["clusters first", "clusters last"])
def test_workers_are_redirected_with_every_start_method(tmp_path, plugin):
    (tmp_path / "early.py").write_text(f"{ALL_METHODS}\n{plugin}")
    output = run_suite(tmp_path, *PYTEST, *EARLY, "--trizone", "workers.py")
    assert "Trizone served 3 requests.\n27 passed, 1 skipped" in output, output
