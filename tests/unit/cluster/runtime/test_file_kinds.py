"""An error is no proof that a file is absent."""

import pytest

from trizone.cluster.runtime.file_kinds import exists, is_dir, is_file


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("file", (True, True, False)),
        (".", (True, False, True)),
        *((name, (False, False, False)) for name in ("missing", "file/below", "loop", "nul\0")),
    ],
)
def test_kinds(name, expected, tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "loop").symlink_to("loop")
    assert tuple(ask(tmp_path / name) for ask in (exists, is_file, is_dir)) == expected


@pytest.mark.parametrize("ask", [exists, is_file, is_dir])
def test_another_error_is_raised(ask, tmp_path):
    with pytest.raises(OSError, match="too long"):
        ask(tmp_path / ("x" * 300))
