"""The record names exactly the handlers that were entered."""

import ast
import subprocess
import sys
from importlib.util import module_from_spec, spec_from_file_location

import pytest

from tests.simulation.reach.handlers import clauses_in, entered_in, instrument, report
from tests.support.sources import ROOT

SOURCE = """from contextlib import contextmanager
@contextmanager
def guarded():
    try:
        yield
    except KeyError:
        pass
    except (ValueError, OSError):
        raise
def parser():
    def parse(text):
        try:
            return int(text)
        except ValueError:
            try:
                return float(text)
            except ValueError:
                return None
    return parse
"""


def test_entered_handlers_are_counted_and_the_others_listed_by_kind(tmp_path):
    (tmp_path / "sample.py").write_text(SOURCE)
    spec = spec_from_file_location("sample", tmp_path / "sample.py")
    spec.loader.exec_module(module := module_from_spec(spec))
    entered = set()
    instrument({"log/sample.py": module}, entered.add)
    with module.guarded():
        raise KeyError
    assert module.parser()("1.5") == 1.5
    handlers = [clause for clause, _ in clauses_in("log/sample.py", ast.parse(SOURCE))]
    assert report(handlers, entered).splitlines() == [
        "2 of 4 exception handlers entered (50%): log 2/4",
        "  never caught OSError, ValueError: log/sample.py:8",
        "  never caught ValueError: log/sample.py:17",
    ]


@pytest.mark.rotating
def test_a_pytest_run_adds_to_an_earlier_record(tmp_path):
    (record := tmp_path / "reached").write_text("earlier\n")
    (test := tmp_path / "test_map.py").write_text(
        "from trizone.storagenode.storage.map_size import has_address_space\n"
        "def test_map(): assert not has_address_space(1 << 70)\n"
    )
    command = [sys.executable, "-m", "pytest", "-p", "tests.simulation.reach.plugin", f"--reached={record}", test]
    assert "\n1 of " in subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout
    assert entered_in(record) == {"earlier", "storage/map_size.py has_address_space OSError, OverflowError 1"}
