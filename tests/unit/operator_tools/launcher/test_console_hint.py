"""The advice when the console is not installed."""

import pytest

from trizone.errors import CommandError
from trizone.operator_tools.launcher import console


@pytest.mark.parametrize(
    ("marker", "advice"),
    [("uv-receipt.toml", "uv tool install"), ("pipx_metadata.json", "pipx install"), ("pyvenv.cfg", "tools/install")],
)
def test_the_advice_fits_the_installation(marker, advice, tmp_path, monkeypatch):
    (tmp_path / marker).touch()
    monkeypatch.setattr(console, "find_spec", lambda _: None)
    monkeypatch.setattr("sys.prefix", str(tmp_path))
    with pytest.raises(CommandError, match=advice):
        console.check_installed()
