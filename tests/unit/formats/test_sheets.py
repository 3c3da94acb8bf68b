"""CSV of the AWS console and of spreadsheets, and workbooks."""

import io
import sys
import tracemalloc
import zipfile
from datetime import date, datetime, time, timedelta

import pytest
from openpyxl import Workbook

from tests.unit.formats.samples import findings_of, read
from trizone.formats.sheets import columns, workbook_parts, workbooks


def values(data, kind="CSV", **options):
    """The error or the attribute v of each row, and all warnings."""
    rows, findings = findings_of(data, kind, **options)
    return [row.error or row.item.get("v") for row in rows], " ".join(text for _, text in findings.notes.values())


def csv_of(heading, *cells):
    key = "id (S)" if "(" in heading else "id"
    return f"{key};{heading}\n" + "".join('a;"' + cell.replace('"', '""') + '"\n' for cell in cells)


@pytest.mark.parametrize(
    ("heading", "cell", "literal", "meant"),
    [
        ("v", '[{"N":"1"}]', {"S": '[{"N":"1"}]'}, {"L": [{"N": "1"}]}),
        ("v", '{"S":{"S":"x"}}', {"S": '{"S":{"S":"x"}}'}, {"M": {"S": {"S": "x"}}}),
        ("v", '{"x","y"}', {"S": '{"x","y"}'}, {"SS": ["x", "y"]}),
        ("v", "{1,2}", {"S": "{1,2}"}, {"NS": ["1", "2"]}),
        ("v (L)", '[ { "S" : "x" } ]', {"L": [{"M": {"S": {"S": "x"}}}]}, {"L": [{"S": "x"}]}),
    ],
)
def test_cells_of_the_aws_console_need_its_format(heading, cell, literal, meant):
    found, notes = values(csv_of(heading, cell))
    assert (found, "--format aws-console" in notes) == ([literal], True)
    assert values(csv_of(heading, cell), dialect="aws-console") == ([meant], "")


def test_null_fits_any_column_of_the_aws_console():
    found, notes = values(csv_of("v", "'-1", "null"), dialect="aws-console", types={"v": "N"})
    assert (found, "read as NULL" in notes) == ([{"N": "-1"}, {"NULL": True}], True)


def test_a_cell_that_only_the_aws_console_writes_decides_for_the_file():
    found, notes = values('id (S),v (L),w (SS),x (NULL)\na,"[{""S"":""x""}]",,\nb,,"{ ""p"", ""q"" }",true\n')
    assert (found, "read as CSV of the AWS console" in notes) == ([{"L": [{"S": "x"}]}, None], True)


@pytest.mark.parametrize(
    ("cell", "option", "options", "meant"),
    [
        ("-1.5", "--number v", {"types": {"v": "N"}}, {"N": "-1.5"}),
        ("TRUE", "--boolean v", {"booleans": ("v",)}, {"BOOL": True}),
        ('{"n": 1}', "--json v", {"json_columns": ("v",)}, {"M": {"n": {"N": "1"}}}),
    ],
)
def test_columns_of_one_kind_are_named_with_their_option(cell, option, options, meant):
    found, notes = values(csv_of("v", cell), dialect="aws-console")
    assert (found, option in notes) == ([{"S": cell}], True)
    assert values(csv_of("v", cell), **options) == ([meant], "")
    assert values(csv_of("v", cell, "007"))[1] == ""


@pytest.mark.parametrize(
    ("cells", "thousands", "meant"),
    [
        (["1,250", "1,234.5"], "", ["1250", "1234.5"]),
        (["1.250", "0,5", "1,250"], "", ["1250", "0.5", "1.250"]),
        (["1.250", "2.5", "1e3"], "", ["1.250", "2.5", "1e3"]),
        (["1 234", "−1'234'567", "1\xa0234,5"], "", ["1234", "-1234567", "1234.5"]),
        (["12,34,567"], "", ["1234567"]),
        (["1.250"], "dot", ["1250"]),
        (["1,250"], "comma", ["1250"]),
    ],
)
def test_grouped_numbers(cells, thousands, meant):
    assert values(csv_of("v", *cells), types={"v": "N"}, thousands=thousands) == ([{"N": n} for n in meant], "")


def test_unclear_numbers_are_reported(monkeypatch):
    found, notes = values(csv_of("v", "1.250"), types={"v": "N"})
    assert (found, "--thousands dot" in notes) == ([{"N": "1.250"}], True)
    assert "is unclear" in values(csv_of("v", "1,250"), types={"v": "N"})[0][0]
    assert "does not fit" in values(csv_of("v", "1.5"), types={"v": "N"}, thousands="dot")[0][0]
    monkeypatch.setattr(columns, "SAMPLE_ROWS", 1)
    assert "is unclear" in values(csv_of("v", "1.250", "0,5"), types={"v": "N"})[0][1]


def test_padding_totals_and_the_case_of_the_key():
    found, notes = values("ID   , v\na    , x \nTotal, y\n")
    assert found == [{"S": "x "}, {"S": "y"}]
    assert all(each in notes for each in ("--trim", "--skip-totals", "'ID' is stored as the key 'id'"))
    found = read('ID  ,v\n"a"  , "x "", y" \nTotal,y\n', "CSV", lenient=True, trim=True, skip_totals=True)
    assert found == {2: {"id": {"S": "a"}, "v": {"S": 'x ", y'}}}


def test_import_table_reads_none_of_this():
    assert read("id,v\n1.250,x\nTotal ,y\n", "CSV", types={"id": "N"})[2]["id"] == {"N": "1.250"}
    assert "single member 'Item'" in read('{"Items": [], "Count": 0}', "DYNAMODB_JSON")[1]


def workbook(*cells, change=lambda _book: None, replace=(b"", b"")):
    book, file, result = Workbook(), io.BytesIO(), io.BytesIO()
    for row in [["Price list"], [], ["id", "v"], *([7, cell] for cell in cells)]:
        book.active.append(row)
    change(book)
    book.save(file)
    with zipfile.ZipFile(file) as saved, zipfile.ZipFile(result, "w") as changed:
        for name in saved.namelist():
            changed.writestr(name, saved.read(name).replace(*replace))
    return result.getvalue()


def test_a_workbook_keeps_the_types_of_its_cells():
    cells = [
        *[(1.25, {"N": "1.25"}), (False, {"BOOL": False}), ("007", {"S": "007"}), (None, None)],
        *[
            (date(2020, 2, 3), {"S": "2020-02-03"}),
            (datetime.fromisoformat("2020-02-03T04:05"), {"S": "2020-02-03T04:05:00"}),
        ],
        *[(time(4, 5), {"S": "04:05:00"}), (timedelta(hours=30), {"S": "30:00:00"})],
    ]
    assert values(workbook(*(cell for cell, _ in cells)), "XLSX") == ([meant for _, meant in cells], "")
    assert read(workbook(1), "XLSX", lenient=True, types={"id": "S"}) == {4: {"id": {"S": "7"}, "v": {"N": "1"}}}
    postcode = workbook(123, change=lambda book: setattr(book.active["B4"], "number_format", "00000"))
    assert values(postcode, "XLSX")[0] == [{"S": "00123"}]


def test_cells_that_excel_has_not_kept_are_reported():
    (formula, error, _), notes = values(workbook("=1+1", "#N/A", 10**17), "XLSX")
    assert ("B4 has a formula without" in formula, "B5 has the error #N/A" in error, "15 digits" in notes) == (
        True,
    ) * 3
    saved = workbook("=0.1+0.2", replace=(b"</f><v />", b"</f><v>0.30000000000000004</v>"))
    assert values(saved, "XLSX")[0] == [{"N": "0.3"}]


def test_one_of_several_sheets_is_read():
    def second(book):
        sheet = book.create_sheet("More")
        sheet["C1"], sheet["D1"], sheet["C1000000"], sheet["D1000000"] = "id", "v", "b", 2

    found, notes = values(data := workbook(1, change=second), "XLSX")
    assert (found, "'More' with --sheet" in notes) == ([{"N": "1"}], True)
    assert values(data, "XLSX", sheet="more") == ([{"N": "2"}], "")
    assert values(workbook(1, change=lambda book: book.create_sheet("Cover", 0).append(["Hello"])), "XLSX")[0] == found
    assert "no sheet 'Less'" in values(data, "XLSX", sheet="Less")[0][0]


@pytest.mark.parametrize(
    "limit",
    [
        *("workbook_parts.UNPACKED_BYTES_MAX", "workbook_parts.PART_BYTES_MAX", "workbook_parts.PART_ELEMENTS_MAX"),
        *("workbook_parts.STYLE_ELEMENTS_MAX", "workbooks.COLUMNS_MAX"),
        *("workbooks.ROW_ELEMENTS_MAX", "workbooks.ROW_XML_BYTES_MAX"),
    ],
)
def test_a_workbook_beyond_a_limit_is_refused(monkeypatch, limit):
    monkeypatch.setattr(f"trizone.formats.sheets.{limit}", 1)
    (error,), _ = values(workbook(1), "XLSX")
    assert "the rest of the file is skipped" in error


def test_a_damaged_workbook_and_a_missing_library_are_named(monkeypatch):
    for data in (b"id,v", workbook(1)[:-30], workbook(1, replace=(b"</sheetData>", b""))):
        assert "not a valid .xlsx" in values(data, "XLSX")[0][-1]
    strict = workbook(1, replace=(b'<worksheet xmlns="http://schemas.openxml', b'<worksheet xmlns="urn:strict:'))
    assert "Strict Open XML" in values(strict, "XLSX")[0][0]
    monkeypatch.setitem(sys.modules, "openpyxl", None)
    assert "trizone[excel]" in values(b"", "XLSX")[0][0]


@pytest.mark.parametrize("cell", ["'+4915", "null"])
def test_a_plain_cell_of_the_aws_console_names_its_format(cell):
    found, notes = values(csv_of("v", cell))
    assert (found, "--format aws-console" in notes) == ([{"S": cell}], True)


def test_the_advice_for_numbers_with_null_makes_no_bad_rows():
    assert "add --format aws-console --number v" in values(csv_of("v", "1", "null", "2"))[1]


def test_a_duration_keeps_its_fraction():
    data = workbook(timedelta(seconds=59.75), timedelta(seconds=-10))
    assert values(data, "XLSX")[0] == [{"S": "0:00:59.750"}, {"S": "-0:00:10"}]


def with_shared_string(part, text):
    """A workbook whose row 4 has the text three times."""
    kind = "application/vnd.openxmlformats-officedocument.spreadsheetml.sharedStrings+xml"
    result, cells = io.BytesIO(), b'<c t="s"><v>0</v></c>' * 3
    data = workbook(replace=(b"</sheetData>", b"<row>%b</row></sheetData>" % cells))
    with zipfile.ZipFile(io.BytesIO(data)) as saved, zipfile.ZipFile(result, "w") as changed:
        first = f'<Override PartName="/{part}" ContentType="{kind}"/><Override'.encode()
        for name in saved.namelist():
            changed.writestr(name, saved.read(name).replace(b"<Override", first, 1))
        changed.writestr(part, f'<sst xmlns="{workbooks.SHEET_MAIN_NS}"><si><t>{text}</t></si></sst>')
    return result.getvalue()


def test_shared_strings_count_under_any_name_and_for_each_use(monkeypatch):
    assert "row 4 has more than" in values(with_shared_string("xl/texts.xml", "x" * 400_000), "XLSX")[0][0]
    monkeypatch.setattr(workbook_parts, "STRINGS_BYTES_MAX", 1_000)
    assert "is larger than" in values(with_shared_string("xl/media/a.xml", "x" * 1_000), "XLSX")[0][0]


@pytest.mark.parametrize(
    ("number", "shape", "meant"),
    [
        (7, '"A0-"000', {"S": "A0-007"}),
        (1234, r"000\-00", {"S": "012-34"}),
        (123456, "00-00", {"S": "1234-56"}),
        (7, '0" kg"', {"N": "7"}),
    ],
)
def test_a_code_is_stored_as_its_format_shows_it(number, shape, meant):
    data = workbook(number, change=lambda book: setattr(book.active["B4"], "number_format", shape))
    found, notes = values(data, "XLSX")
    assert (found, "format General" in notes) == ([meant], not meant.get("S", "0").isdigit())


def test_a_code_that_excel_has_rounded_gets_a_warning():
    data = workbook(1234567890123450, change=lambda book: setattr(book.active["B4"], "number_format", "0" * 16))
    assert "15 digits" in values(data, "XLSX")[1]


@pytest.mark.parametrize("top", [["Field", "Use"], ["", "Field", "Use"], ["name", "", "text"]])
@pytest.mark.parametrize("title", [[], ["Exported", "today"]])
def test_a_sheet_that_may_explain_the_columns_needs_a_choice(top, title):
    def notes(book):
        book.active.insert_rows(1)
        for column, text in enumerate(title, 1):
            book.active.cell(1, column, text)
        sheet, indent = book.create_sheet("Notes", 0), [""] * (top[0] == "")
        for row in (top, [*indent, "id", "the key", "S"], [*indent, "v", "a value"]):
            sheet.append(row)

    assert "both name the key; choose one of the sheets" in values(workbook(1, change=notes), "XLSX")[0][0]


@pytest.mark.parametrize(
    ("data", "advice"),
    [
        ("id,v\n4.5E+17,x\n", "by a spreadsheet"),
        ('id,v\n="01",x\n', "by a spreadsheet"),
        (",id\n0,a\n", "name or remove the column"),
        ('id,v\na,"b" c\n', "double each quote"),
        ("id,v\n".encode("utf-16-le"), r"i\\x00d\\x00"),
    ],
)
def test_the_advice_fits_the_cause(data, advice):
    output = str(values(data))
    assert (advice in output, "--number" in output) == (True, False)


def test_the_only_sheet_with_the_key_is_read_below_its_title():
    def title(book):
        book.active.insert_rows(1)
        book.active["A1"], book.active["B1"] = "Exported", "today"
        book.create_sheet("Other").append(["a", "b"])

    assert values(workbook(1, change=title), "XLSX")[0] == [{"N": "1"}]


@pytest.mark.parametrize("method", [zipfile.ZIP_DEFLATED, zipfile.ZIP_BZIP2])
def test_a_part_that_declares_too_small_a_size_is_not_unpacked(method):
    result, size = io.BytesIO(), 12 << 20
    with zipfile.ZipFile(io.BytesIO(workbook(1))) as saved, zipfile.ZipFile(result, "w", method) as changed:
        for name in saved.namelist():
            changed.writestr(name, b" " * size if name == "xl/styles.xml" else saved.read(name))
        changed.getinfo("xl/styles.xml").file_size = 1_000
    tracemalloc.start()
    try:
        (error,), _ = values(result.getvalue(), "XLSX")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert "not a valid .xlsx" in error
    assert peak < size / 2


def test_a_shared_string_joins_its_runs_and_leaves_out_its_phonetic_guide():
    text = "</t><r><rPr><b/></rPr><t>a_x005F_x0041_</t></r><r><t> b</t></r><rPh><t>c</t></rPh><t>"
    with workbook_parts.WorkbookParts(io.BytesIO(with_shared_string("xl/texts.xml", text))) as parts:
        assert parts.shared_strings("xl/texts.xml") == ["a_x0041_ b"]


def test_millions_of_styles_or_strings_are_refused_before_they_are_parsed(monkeypatch):
    styles = workbook(1, replace=(b"</cellXfs>", b"<xf/>" * 3_000_000 + b"</cellXfs>"))
    strings = with_shared_string("xl/texts.xml", "</t></si>" + "<si/>" * 2_000_000 + "<si><t>")
    runs = with_shared_string("xl/texts.xml", "</t>" + "<r/>" * 4_000_000 + "<t>")
    monkeypatch.delattr(workbook_parts, "iterparse")
    assert "more than 1,000,000 XML elements" in values(styles, "XLSX")[0][0]
    assert "more than 2,000,000 different strings" in values(strings, "XLSX")[0][0]
    assert "XML elements" in values(runs, "XLSX")[0][0]


@pytest.mark.parametrize("root", [b"<styleSheet", b"<worksheet ", b"<workbook "])
def test_xml_entities_are_refused(root):
    data = workbook(1, replace=(root, b'<!DOCTYPE a [<!ENTITY b "c">]>' + root))
    assert "defines XML entities" in values(data, "XLSX")[0][0]


@pytest.mark.parametrize(
    ("option", "cell", "meant"),
    [("numbers", "3", {"N": "3"}), ("booleans", "yes", {"BOOL": True}), ("json_columns", "[]", {"L": []})],
)
def test_an_option_names_a_column_in_any_case_unless_one_has_its_spelling(option, cell, meant):
    named = {option: ("V",)}
    assert values(f"ID,v\na,{cell}\n", **named)[0] == values(workbook(cell), "XLSX", **named)[0] == [meant]
    assert values(f"id,v,V\na,{cell},{cell}\n", **named)[0] == [{"S": cell}]
    assert "'AB' and 'ab' could both be meant by --" in values("id,ab,AB\na,,\n", **{option: ("Ab",)})[0][0]


def test_neither_an_index_key_nor_a_second_option_takes_a_column_in_another_case():
    assert values("id,v\na,1\n", types={"V": "N"})[0] == [{"S": "1"}]
    assert values("id,v\na,1\n", numbers=("V",), booleans=("v",))[0] == [{"BOOL": True}]
