"""A folder or file named "-" keeps its meaning, but gets a warning."""

from pathlib import Path

import pytest

from trizone.__main__ import parser


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("table export orders -", "trizone sql -e"),
        ("table import -", "Write ./-"),
        ("up --data -", "Write ./-"),
        ("stop --data -", "Write ./-"),
        ("run --seed -", "Write ./-"),
        ("certs list --directory -", "Write ./-"),
        ("cluster generate servers.toml --directory -", "Write ./-"),
        ("support-bundle -o -", "Write ./-"),
    ],
)
def test_a_dash_is_a_name_and_gets_a_warning(line, advice, capsys):
    words = line.split()
    assert Path("-") in vars(parser(words[0]).parse_args(words)).values()
    assert advice in capsys.readouterr().err
    parser(words[0]).parse_args([*words[:-1], "./-"])
    assert not capsys.readouterr().err
