"""No command makes a folder named "-"."""

import pytest

from trizone.__main__ import main


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("table export orders -", "trizone sql -e 'SELECT * FROM orders' --format typed-json"),
        ("table import -", "write ./-"),
        ("up --data - --only eu-west-1", "write ./-"),
        ("run --seed -", "write ./-"),
        ("certs list --directory -", "write ./-"),
        ("cluster generate servers.toml --directory -", "write ./-"),
        ("support-bundle -o -", "standard output"),
    ],
)
def test_a_dash_is_refused(line, advice, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(SystemExit, match="2"):
        main(line.split())
    assert advice in capsys.readouterr().err
    assert not list(tmp_path.iterdir())
