"""Results keep their digits, fit the terminal, and never steer a terminal or a spreadsheet."""

import csv
import io
import json
import re
from decimal import Decimal

import pytest

from trizone.cli.shell import results
from trizone.cli.shell.layout import lines_of
from trizone.errors import CommandError

DIGITS = "1234567890123456789.0123456789012345678"
CONTROLS = "\x1b]0;title\x07\x1b[2J\x9b2J\x7f\x08\rover\x00"
WRITERS = {
    "table": lambda items: results.write_table(items, (), None),
    "json": lambda items: results.write_json(items, is_typed=False),
    "typed-json": lambda items: results.write_json(items, is_typed=True),
    "csv": results.write_csv,
}


@pytest.mark.parametrize("name", WRITERS)
def test_no_control_character_gets_through_and_no_digit_is_lost(name, capsys, monkeypatch):
    monkeypatch.setattr("sys.stdout.isatty", lambda: name == "csv")
    text = {"S": CONTROLS}
    nested = {"M": {CONTROLS: {"L": [text, {"SS": [CONTROLS]}]}}}
    WRITERS[name]([{CONTROLS: text, "nested": nested, "n": {"N": DIGITS}, "quoted": {"S": f"[{CONTROLS}"}}])
    output = capsys.readouterr().out
    assert not re.search(r"[\x00-\x09\x0b-\x1f\x7f-\x9f]", output.replace("\r\n", "\n"))
    assert DIGITS in output


def test_json_keeps_control_characters_exactly(capsys):
    item = {"s": {"S": f"{CONTROLS}\u202e\u2028é"}, "n": {"N": DIGITS}}
    results.write_json([item], is_typed=True)
    results.write_json([item], is_typed=False)
    typed, plain = capsys.readouterr().out.splitlines()
    assert json.loads(typed) == item
    assert json.loads(plain, parse_float=Decimal) == {"s": item["s"]["S"], "n": Decimal(DIGITS)}


@pytest.mark.parametrize("formula", ["=1+1", "+1", "-1+1", "@SUM(A1)", "\t=1", "\r=1", " =1", "a;=1", "a\n=1"])
def test_csv_has_no_formula(formula, capsys):
    results.write_csv([{formula: {"S": formula}}])
    output = capsys.readouterr().out.removeprefix("\ufeff")
    cells = [part for row in csv.reader(io.StringIO(output)) for cell in row for part in re.split("[;\t\n]", cell)]
    assert not [cell for cell in cells if cell.lstrip().startswith(("=", "+", "-", "@"))]


def test_csv_has_the_columns_of_late_items_and_warns_of_escapes(capsys, monkeypatch):
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    results.write_csv([*[{"a": {"N": "1"}}] * 5_000, {"b": {"S": "x\x1b"}}])
    output, errors = capsys.readouterr()
    rows = list(csv.reader(io.StringIO(output.removeprefix("\ufeff"))))
    assert (rows[0], rows[1], rows[-1]) == (["a (N)", "b (S)"], ["1", ""], ["", "x\\u001b"])
    assert "A file or a pipe gets them exactly" in errors


def test_csv_refuses_more_columns_than_a_spreadsheet_has(capsys):
    with pytest.raises(CommandError, match="over 16,384 columns"):
        results.write_csv({f"a{number}": {"N": "1"}} for number in range(20_000))
    assert not capsys.readouterr().out


def test_a_table_aligns_wide_characters_and_tells_strings_from_numbers():
    items = [{"n": {"N": "5"}, "id": {"S": "東京"}, "s": {"S": "5"}}, {"id": {"S": "a"}, "n": {"N": "1000"}}]
    assert lines_of(items, ["id"], 80) == ["id       n  s", "----  ----  ---", '東京     5  "5"', "a     1000"]


def test_items_too_wide_for_a_table_are_blocks_with_whole_numbers():
    lines = lines_of([{"id": {"S": "a"}, "number": {"N": DIGITS}}], ["id"], 20)
    assert lines == ["-" * 20, "id      a", f"number  {DIGITS}"]


def test_the_pager_is_asked_only_between_screens_and_ends_the_reading(monkeypatch, capsys):
    monkeypatch.setenv("LINES", "14")
    items = iter([{"n": {"N": str(number)}} for number in range(100)])
    answers = [False, True]
    results.write_table(items, (), answers.pop)
    assert re.findall("[0-9]+", capsys.readouterr().out) == [str(number) for number in range(20)]
    assert len(list(items)) == 70
    results.write_table([{"n": {"N": "1"}}] * 10, (), lambda: pytest.fail("nothing is left to show"))
