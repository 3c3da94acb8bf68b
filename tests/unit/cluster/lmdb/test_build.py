"""A build of `lmdb` that cannot take snapshots, or has other layouts, is refused at the start."""

from functools import partial
from pathlib import Path
from unittest.mock import patch

import lmdb
import pytest

from trizone.cluster.lmdb import build
from trizone.cluster.lmdb.build import require_bundled_lmdb
from trizone.cluster.process import StartError

REAL_OPEN = lmdb.open


@pytest.mark.parametrize("version", [(1, 0, 2, 0), lmdb.Error("no 1.x engine")], ids=["unpatched", "only 0.9"])
def test_only_the_bundled_library_is_accepted(version):
    require_bundled_lmdb()
    with patch("lmdb.version", side_effect=[version]), pytest.raises(StartError, match="install its wheel"):
        require_bundled_lmdb()


def shifted(file, page_bytes, first):
    """Move the content of each page from the `first` on behind a longer header."""
    data = file.read_bytes()
    pages = [data[at : at + page_bytes] for at in range(0, len(data), page_bytes)]
    file.write_bytes(b"".join(pages[:first] + [page[:16] + bytes(8) + page[16:-8] for page in pages[first:]]))


class LaterEnvironment:
    """A real environment that differs in one way, as that of a later release may."""

    def __init__(self, change, path, **options):
        self._change = change
        try:
            self._real = REAL_OPEN(path, **options)
        except lmdb.Error:
            if change == "text":
                raise lmdb.Error("in use") from None
            raise

    def __getattr__(self, name):
        return getattr(self._real, name)

    def readers(self):
        return self._real.readers().replace("\n", " active\n" if self._change == "readers" else "\n")

    def close(self):
        file, page_bytes = Path(self._real.path(), "data.mdb"), self._real.stat()["psize"]
        self._real.close()
        if self._change in ("metas", "pages"):
            shifted(file, page_bytes, 0 if self._change == "metas" else 2)


@pytest.mark.parametrize(
    ("change", "reason"),
    [("metas", "meta page 0"), ("pages", "its pages have"), ("readers", "table of readers"), ("text", "an open store")],
)
def test_a_release_with_other_layouts_is_refused(change, reason):
    with patch("lmdb.open", partial(LaterEnvironment, "nothing")):
        require_bundled_lmdb()
    with patch("lmdb.open", partial(LaterEnvironment, change)), pytest.raises(StartError, match=reason):
        require_bundled_lmdb()


def test_the_trial_store_needs_one_writable_folder_and_leaves_nothing(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr("lmdb.open", partial(LaterEnvironment, "readers"))
    monkeypatch.setattr(build, "SCRATCH_FOLDERS", [tmp_path / "missing", tmp_path])
    with pytest.raises(StartError):
        require_bundled_lmdb()
    assert not list(tmp_path.iterdir())
    monkeypatch.setattr(build, "SCRATCH_FOLDERS", [tmp_path / "missing"])
    require_bundled_lmdb()
    assert "is not checked" in caplog.text
