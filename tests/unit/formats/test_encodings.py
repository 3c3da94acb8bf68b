"""An imported file is UTF-8, or what its byte order mark or --encoding says. Nothing is guessed."""

import pytest

from tests.unit.formats.samples import JSON, read

FILES = {
    "CSV": ("CSV", "id,town\n", "a,Bonn\n", "b,Köln\n", ""),
    "quoted CSV": ("CSV", '"id","town"\n', '"a","Bonn"\n', '"b","Köln"\n', ""),
    "JSON lines": (JSON, "\n", '{"id":"a","town":"Bonn"}\n', '{"id":"b","town":"Köln"}\n', ""),
    "JSON array": (JSON, "[\n", '{"id":"a","town":"Bonn"},\n', '{"id":"b","town":"Köln"}\n', "]"),
    "Ion": ("ION", "$ion_1_0\n", '{Item:{id:"a",town:"Bonn"}}\n', '{Item:{id:"b",town:"Köln"}}\n', ""),
}
BONN, COLOGNE = {"id": {"S": "a"}, "town": {"S": "Bonn"}}, {"id": {"S": "b"}, "town": {"S": "Köln"}}
NOT_UTF8 = "The line is not UTF-8, so the rest of the file is skipped; save the file as UTF-8, or name its --encoding"


@pytest.mark.parametrize("ending", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("name", FILES)
def test_invalid_bytes_end_the_file_at_their_line(name, ending):
    kind, *parts = FILES[name]
    rows = read("".join(parts).replace("\n", ending).encode("cp1252"), kind, lenient=True)
    assert (list(rows.values()), max(rows)) == ([BONN, NOT_UTF8], 3)


@pytest.mark.parametrize(("text", "line"), [("größe,id\n1,2", 1), ("Towns\n\nid,größe\n1,2", 3)])
def test_invalid_bytes_in_a_header_are_not_taken_for_a_missing_header(text, line):
    assert read(text.encode("cp1252"), "CSV", lenient=True) == {line: NOT_UTF8}


@pytest.mark.parametrize(
    ("written", "named"),
    [
        ("cp1252", "cp1252"),
        ("utf-16-le", "utf-16-le"),
        ("utf-16-be", "utf-16-be"),
        ("cp850", "cp850"),
        ("utf-16", ""),
        ("utf-16", "cp1252"),
        ("utf-8-sig", "cp1252"),
    ],
)
@pytest.mark.parametrize("name", FILES)
def test_a_byte_order_mark_or_else_the_option_names_the_encoding(name, written, named):
    kind, *parts = FILES[name]
    assert list(read("".join(parts).encode(written), kind, lenient=True, encoding=named).values()) == [BONN, COLOGNE]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("name", FILES)
def test_joined_files_read_as_they_do_without_their_marks(name, encoding):
    kind, head, first, second, end = FILES[name]
    files = [head + first + end, head + second + end]
    rows = read(b"".join(each.encode(encoding) for each in files), kind, lenient=True)
    assert rows == read("".join(files), kind, lenient=True)
    assert [row for row in rows.values() if row != "The row repeats the header"] == [BONN, COLOGNE]


@pytest.mark.parametrize("lenient", [False, True])
@pytest.mark.parametrize("between", ["\n\ufeff", "\n\ufeff\n", "\r\n\ufeff\r\n\ufeff"])
def test_a_mark_between_json_lines_is_no_row(between, lenient):
    line = '{"Item":{"id":{"S":"a"}}}'
    assert list(read(line + between + line, JSON, lenient=lenient).values()) == [{"id": {"S": "a"}}] * 2


def test_a_mark_within_a_quoted_cell_is_kept():
    assert read('id\n"a\n\ufeffb"\n', "CSV") == {2: {"id": {"S": "a\n\ufeffb"}}}
