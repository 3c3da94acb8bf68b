"""The shell's input is split at the right semicolons, however it arrives."""

from random import Random

import pytest

from trizone.cli.shell.script import STATEMENT_LENGTH_MAX, ScriptEntry, entries, is_complete, split_at_command
from trizone.errors import CommandError

SCRIPT = """\ufeff-- a comment; it's first
SELECT 1; SELECT 'a;''b', "c;d", `e;f`;;
/* one; 'two
   three */ \\tables ;
UPDATE t -- not; the end
SET a = 4 / 2 - 1 /* ; */;
quit
SELECT 'line
\\not a command'"""
EXPECTED = [
    ScriptEntry(2, "SELECT 1"),
    ScriptEntry(2, """SELECT 'a;''b', "c;d", `e;f`"""),
    ScriptEntry(4, "\\tables"),
    ScriptEntry(5, "UPDATE t -- not; the end\nSET a = 4 / 2 - 1 /* ; */"),
    ScriptEntry(7, "\\quit"),
    ScriptEntry(8, "SELECT 'line\n\\not a command'"),
]


def test_entries_do_not_depend_on_where_the_input_is_cut():
    assert list(entries([SCRIPT])) == EXPECTED
    assert list(entries(SCRIPT)) == EXPECTED
    for seed in range(100):
        cuts = sorted(Random(seed).sample(range(len(SCRIPT)), 5))
        pieces = [SCRIPT[start:end] for start, end in zip([0, *cuts], [*cuts, None], strict=True)]
        assert list(entries(pieces)) == EXPECTED, seed


def test_a_statement_runs_before_the_next_line_is_read():
    def pieces():
        yield "SELECT 1;\n"
        pytest.fail("it read ahead")

    assert next(entries(pieces())) == ScriptEntry(1, "SELECT 1")


@pytest.mark.parametrize(
    ("text", "what"), [("'a;", "a string"), ('"a;', "a quoted name"), ("`a;", "backticks"), ("/* a;", "a comment")]
)
def test_a_statement_that_is_cut_off_inside_quotes_does_not_run(text, what):
    found = entries([f"SELECT 1;\nDELETE FROM t WHERE a = {text}"])
    assert next(found).text == "SELECT 1"
    with pytest.raises(CommandError, match=f"line 2 has .*{what} that is not closed"):
        next(found)


def test_endless_input_is_refused_at_the_limit():
    read = []

    def endless():
        while True:
            read.append(1_000)
            yield "x" * 1_000

    with pytest.raises(CommandError, match="has no end"):
        list(entries(endless()))
    assert sum(read) <= STATEMENT_LENGTH_MAX + 1_000


def test_comments_and_blank_lines_do_not_count_towards_the_limit():
    assert list(entries(["-- note\n\n"] * 10_000 + ["SELECT 1"])) == [ScriptEntry(20_001, "SELECT 1")]


@pytest.mark.parametrize("text", ["", "SELECT 1;", "SELECT 1; -- done", "\\d t", "help", "EXIT;"])
def test_enter_runs_what_is_complete(text):
    assert is_complete(text)


@pytest.mark.parametrize("text", ["DELETE FROM t WHERE a = 1", "SELECT ';", "SELECT 1 -- ;", "SELECT 1; SELECT 2"])
def test_enter_continues_what_is_unfinished(text):
    assert not is_complete(text)


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("SELECT 1; DELETE FROM t\n\\quit", ("SELECT 1; ", "\\quit")),
        ("SELECT 'a\n\\quit", None),
        ("SELECT 1;\n\\quit", None),
        ("SELECT id,\nexit", None),
    ],
)
def test_a_command_after_an_unfinished_statement_is_found_outside_quotes(text, parts):
    assert split_at_command(text) == parts
