"""The encrypted data of each release also opens on a volume that can encrypt, where its files are rewritten."""

from pathlib import Path

import pytest

from tests.released.checks import ROOT, run
from tests.support.encrypting_volume import ext4_volume

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize(
    ("script", "check"),
    [
        ("81e4d903/check_stored.py", "stopped"),
        ("81e4d903/check_stored.py", "killed"),
        ("9000b285/check_kept.py", "killed"),
        ("edb68f94/check_saved.py", "clocks"),
        ("edc96e61/check_large.py", "encrypted"),
    ],
)
def test_released_data_is_read_in_full(script, check, tmp_path, monkeypatch):
    with ext4_volume(tmp_path, 32 << 10) as volume:
        monkeypatch.setenv("TMPDIR", str(volume.path))
        assert "everything is there" in run(Path(__file__).parent / script, ROOT, check)
