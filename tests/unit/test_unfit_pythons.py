"""A Python that cannot run Trizone gets one line that says what to do."""

import ast
import subprocess
import sys

import pytest

from tests.support.samples.packed_files import packed_files
from tests.support.sources import ROOT

COMMAND = "from trizone.__main__ import main; sys.exit(main(['up', '--help']))"
OLD = "sys.version_info, sys.version = (3, 11, 2), '3.11.2 (main)'"


def errors_of(*statements):
    done = subprocess.run(
        [sys.executable, "-c", "; ".join(("import sys", *statements))], capture_output=True, text=True
    )
    assert done.returncode
    return done.stderr.splitlines()


@pytest.mark.parametrize("module", ["_zstd", "_ssl", "_ctypes", "zlib"])
def test_a_command_names_the_module_that_its_python_lacks(module):
    (line,) = errors_of(f"sys.modules['{module}'] = None", COMMAND)
    assert f"was built without {module.removeprefix('_')}," in line
    assert "`uv python install 3.14`" in line


def test_a_module_that_only_some_commands_need_is_named_by_those():
    words = ["table", "undo-backfill", "orders", "undo.db", "--write-units=1", "--endpoint=http://127.0.0.1:1"]
    use = f"from trizone.__main__ import main; sys.exit(main({words}))"
    (line,) = errors_of("sys.modules['_sqlite3'] = None", use)
    assert "was built without sqlite3," in line


def test_a_client_needs_no_zstd():
    use = "from trizone.__main__ import main; sys.exit(main(['tables', '--endpoint=http://127.0.0.1:1']))"
    (line,) = errors_of("sys.modules['_zstd'] = None", use)
    assert "127.0.0.1:1" in line


def test_only_an_archive_in_their_format_needs_bz2_or_lzma(tmp_path):
    names = ("one.tar.gz", "one.tar.bz2", "one.tar.xz", "bzip2.zip", "lzma.zip")
    files = packed_files()
    for name in names:
        (tmp_path / name).write_bytes(files[name])
    program = f"""
import pathlib, sys
sys.modules["_bz2"] = sys.modules["_lzma"] = None
import trizone.__main__, trizone.cli.seed_loader
from trizone import Cluster
from trizone.data_tools.loading.archives import unpacked
for name in {names}:
    try:
        with unpacked(pathlib.Path(name), print):
            print("unpacked")
    except trizone.errors.CommandError as error:
        print(str(error).partition("unpacked: ")[2])
"""
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, stdout=subprocess.PIPE, text=True, check=True)
    for line, word in zip(done.stdout.splitlines(), ("unpacked", "bz2", "lzma", "bz2", "lzma"), strict=True):
        assert word in line


def test_a_command_in_the_old_environment_of_an_updated_clone_advises_make_up():
    (line,) = errors_of(OLD, COMMAND)
    assert "has 3.11.2. Run `make up`" in line


@pytest.mark.parametrize(
    "use",
    [
        "from trizone import Cluster",
        "from trizone.cluster import Cluster",
        "import trizone.suite; trizone.suite.install()",
        "import pytest; sys.exit(pytest.main(['-p', 'trizone', '--trizone', '--noconftest', 'absent']))",
    ],
)
def test_the_tools_for_tests_say_the_same(use, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    *_, last = filter(None, errors_of("sys.modules['_zstd'] = None", use))
    assert "was built without zstd," in last


@pytest.mark.parametrize("name", ["__init__.py", "__main__.py"])
def test_the_python_of_earlier_releases_can_reach_that_line(name):
    assert ast.parse((ROOT / "trizone" / name).read_text(), feature_version=(3, 11)).body
