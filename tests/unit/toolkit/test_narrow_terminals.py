"""Tables and prose in terminals of several widths, and in a pipe."""

import subprocess
import sys

import pytest

from trizone.toolkit.terminal.progress import replace_line
from trizone.toolkit.terminal.tables import print_table, print_wrapped

COLUMNS = ("name", "metrics", "role", "note")
ROW = ("node-1", "127.0.0.1:9000", "storagenode", "missing on three nodes of the second zone")
WHOLE = [
    "name    metrics         role         note",
    "node-1  127.0.0.1:9000  storagenode  missing on three nodes of the second zone",
]


@pytest.fixture
def printed(capsys, monkeypatch):
    def lines(print_it, width, is_terminal=True):
        monkeypatch.setenv("COLUMNS", str(width))
        monkeypatch.setenv("NO_COLOR", "1")
        monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
        print_it()
        return capsys.readouterr().out.splitlines()

    return lines


def table():
    print_table(COLUMNS, [ROW], optional=("metrics", "role"))


@pytest.mark.parametrize(
    ("width", "expected"),
    [
        (78, WHOLE),
        (77, ["name    role         note", "node-1  storagenode  missing on three nodes of the second zone"]),
        (49, ["name    note", "node-1  missing on three nodes of the second zone"]),
        (30, ["name    note", "node-1  missing on three nodes", "        of the second zone"]),
        (10, ["name    note", "node-1  missing on three nodes of the second zone"]),
    ],
)
def test_a_table_gives_up_optional_columns_and_then_wraps_its_last(printed, width, expected):
    assert printed(table, width) == expected


def test_a_pipe_gets_whole_lines(printed):
    assert printed(table, 30, is_terminal=False) == WHOLE
    assert printed(lambda: print_wrapped("word " * 20, "  "), 30, is_terminal=False) == ["  " + "word " * 20]


@pytest.mark.parametrize("command", ["trizone node decommission us-east-1b-1", "\\locate shop USER#1 PROFILE and more"])
def test_a_command_stays_on_one_line(printed, command):
    lines = printed(lambda: print_wrapped(f"Start it again, or run {command}. Then wait for it.", "  "), 30)
    assert lines == ["  Start it again, or run", f"  {command}.", "  Then wait for it."]


def test_cells_are_measured_as_a_terminal_shows_them_and_stay_literal(printed):
    rows = [("订单", "[bold]a[/]"), ("cafe\u0301", ":smile:"), ("\x1b[2J", "c")]
    assert printed(lambda: print_table(("name", "note"), rows), 80) == [
        "name     note",
        "订单     [bold]a[/]",
        "cafe\u0301     :smile:",
        "\\x1b[2J  c",
    ]


def test_a_status_is_cut_to_one_line(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "9")
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    replace_line("订单表格.csv")
    assert capsys.readouterr().err == "\r\x1b[K订单表格"


def test_a_command_without_wide_text_does_not_import_rich():
    program = "import sys; from trizone.__main__ import main, parser; parser(); main(['help']); print(*sys.modules)"
    assert "rich" not in subprocess.check_output([sys.executable, "-c", program], text=True).split()
