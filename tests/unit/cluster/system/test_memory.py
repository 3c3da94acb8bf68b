"""The memory that a process may take, by the files of cgroups."""

import os

import pytest

from trizone.cluster.system.kernel import usable_memory

MACHINE = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")


@pytest.mark.parametrize(
    ("membership", "files", "expected"),
    [
        ("0::/system.slice/node", {"system.slice/node/memory.max": "max", "system.slice/memory.max": "5000"}, 5000),
        ("0::/", {"memory.max": "7000"}, 7000),
        ("5:cpu:/other\n4:memory:/node\n0::/", {"memory/node/memory.limit_in_bytes": "6000"}, 6000),
        ("4:memory:/on/the/host", {"memory/memory.limit_in_bytes": "8000"}, 8000),
        ("4:memory:/", {"memory/memory.limit_in_bytes": "9223372036854771712"}, MACHINE),
        (None, {}, MACHINE),
    ],
)
def test_the_lowest_limit_counts(tmp_path, membership, files, expected):
    for name, text in ({"own": membership} if membership else {}).items() | files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text + "\n")
    assert usable_memory(tmp_path, str(tmp_path / "own")) == expected
