"""The readers and writers of the import and export formats."""

import csv
import gzip
import json
import sys
from compression import zstd
from random import Random

import pytest
from amazon.ion import simpleion

from tests.support.builders.router import unhindered_steps
from tests.support.simulated.objects import MemoryObjectStore
from tests.unit.formats.samples import ITEM, JSON, LINE, read
from trizone.dynamo.values import canonical_item, dump
from trizone.formats.export_lines import ItemChange, export_lines
from trizone.formats.manifests import Export, manifests
from trizone.formats.rows import RECORD_BYTES_MAX, ReadOptions
from trizone.router.transfers.object_rows import ObjectRows


@pytest.mark.parametrize(
    "data",
    [
        "\ufeffid;city\r\n;\r\n1;Zürich\r\n\r\n",
        "id\tcity\r\n1\tZürich".encode("utf-16"),
        "id|city\r1|Zürich\r",
        'sep=;\n"id";"city";;\n1;Zürich;;\n',
        "Cities by id and name\n\nid,city\n1,Zürich,\n",
        'id, city\n1, "Zürich"\n',
    ],
)
def test_csv_as_spreadsheets_save_it(data):
    assert list(read(data, "CSV", lenient=True).values()) == [ITEM]


def test_bad_csv_rows_have_their_lines_and_spoil_no_others():
    rows = read(b'id,city\n0,"a\nb"\n2\n3,a,b\n4,,x\n5,"open\n1,Z\xc3\xbcrich\n6,\n', "CSV", lenient=True)
    assert [line for line, row in rows.items() if isinstance(row, str)] == [4, 5, 6, 7]
    assert (rows[2]["city"], rows[8], rows[9]) == ({"S": "a\nb"}, ITEM, {"id": {"S": "6"}})


def test_csv_options_and_headers():
    assert read("1:Zürich".encode("cp1252"), "CSV", header=("id", "city"), delimiter=":", encoding="cp1252") == {
        1: ITEM
    }
    assert len(read("id\n" + "x" * 300_000, "CSV")[2]["id"]["S"]) == 300_000
    assert "'a' twice" in read("id,a,a\n1,2,3", "CSV")[1]
    assert "No header names the key columns (id)" in read("a,b\n1,2", "CSV", lenient=True)[1]


@pytest.mark.parametrize("indent", [None, 2])
@pytest.mark.parametrize(
    "value", [{"Item": ITEM}, ITEM, [{"id": "1", "city": "Zürich"}], {"Items": [ITEM], "Count": 1}]
)
def test_json_in_any_layout(value, indent):
    text = "\ufeff\r\n" + json.dumps(value, indent=indent)
    assert list(read(text, JSON, lenient=True).values()) == [ITEM]


def test_plain_json_keeps_all_digits():
    number = "0.1234567890123456789012345678"
    assert read(f'[\n\n{{"id": {number}}}]', JSON, lenient=True) == {3: {"id": {"N": number}}}


@pytest.mark.parametrize("bad", [b"{oops\n", b"{\n", b"[1, 2\n", b'{"Item": {"id":\n'])
def test_a_malformed_line_ends_the_file_only_for_import_table(bad):
    assert list(read(LINE + bad + LINE, JSON)) == [1, 2]
    assert read(LINE + bad + LINE, JSON, lenient=True)[3] == ITEM
    assert read(bad + LINE + LINE, JSON, lenient=True)[2] == ITEM


@pytest.mark.parametrize("kind", [JSON, "ION"])
@pytest.mark.parametrize(("name", "compress"), [("GZIP", gzip.compress), ("ZSTD", zstd.compress)])
def test_compressed_files_are_read_whole_or_reported(kind, name, compress):
    line = export_lines([dump(ITEM)], kind)
    assert read(compress(line) * 2, kind, compression=name) == {1: ITEM, 2: ITEM}
    for damaged in (compress(line)[:-3], line):
        assert f"not valid {name}" in list(read(damaged, kind, compression=name).values())[-1]
    assert "larger than 4 MB" in read(compress(b" " * 2 * RECORD_BYTES_MAX), kind, compression=name)[1]


@pytest.mark.parametrize("name", ["a", "null", "it's", '"', "\\", "$10", "$ion_1_0", "\n\0\x7f😀", "1st"])
def test_ion_keeps_any_name_and_value(name):
    numbers = ["9" * 38 + "e88", "-1e-130", "0", "100"]
    item = canonical_item({name: {"L": [{"S": name}, {"S": ""}, {"B": ""}, {"NS": numbers}, {"M": {}}]}})
    assert canonical_item(read(export_lines([dump(item)], "ION"), "ION")[1]) == item


def test_ion_as_people_write_it():
    rows = read("{Item:{a:6d2,b:x::true,c:null.string,d:word}} {Item:{a:2020T}} {Item:{a:$dynamodb_SS::[1]}} {", "ION")
    assert canonical_item(rows[1]) == {"a": {"N": "600"}, "b": {"BOOL": True}, "c": {"NULL": True}, "d": {"S": "word"}}
    assert "no type" in rows[2]
    assert "another type" in rows[3]
    assert "Invalid Ion" in rows[4]


def test_an_incremental_export_has_dynamodbs_form():
    key = b'{"id":{"N":"1"}}'
    assert export_lines([ItemChange(7, key, key, b"")], JSON) == (
        b'{"Metadata":{"WriteTimestampMicros":{"N":"7"}},"Keys":{"id":{"N":"1"}},"OldImage":{"id":{"N":"1"}}}\n'
    )
    assert export_lines([ItemChange(7, key, b"", key)], "ION") == (
        b"$ion_1_0 {Record:{Keys:{id:1.},Metadata:{WriteTimestampMicros:7.},NewImage:{id:1.}}}\n"
    )
    export = Export(arn="arn:table/t/export/1-a", table_id="t", started=1000, time=900.001, since=0, bucket="b")
    summary = json.loads(manifests(export, [], 0, 1001)["AWSDynamoDB/1-a/manifest-summary.json"])
    assert (summary["version"], summary["exportToTime"]) == ("2023-08-01", "1970-01-01T00:15:00.001Z")
    assert export.data_key(bytes(8)).startswith("AWSDynamoDB/data/")


@pytest.mark.parametrize("kind", [JSON, "ION", "CSV"])
def test_a_damaged_file_gives_rows_or_errors(kind):
    random, errors = Random(1), 0
    for _ in range(300):
        data = bytearray(b'id,city\n1,"a"\n2,b\n' if kind == "CSV" else export_lines([dump(ITEM)] * 2, kind))
        data[random.randrange(len(data))] = random.choice(b'\0\xff"{}[],:\r\n$\\')
        errors += any(isinstance(row, str) for row in read(bytes(data), kind, lenient=random.random() < 0.5).values())
    assert 50 < errors < 300


async def test_a_large_object_is_read_in_ranges():
    store = MemoryObjectStore()
    await store.put("big", b"id,text\n" + b"".join(b"%d,%b\n" % (n, b"x" * 300_000) for n in range(50)))
    source = ObjectRows(store, await anext(store.list()), unhindered_steps())
    rows = [(index, row.item["id"]["S"]) async for index, row in source.rows(ReadOptions(format="CSV"), skip=3)]
    assert rows == [(n, str(n)) for n in range(3, 50)]


@pytest.mark.parametrize("member", ["'größe':1", "a:'größe'::[1]", 'a:"größe"'])
def test_ion_in_another_encoding_needs_its_name(member):
    text = f"{{Item:{{id:1.}}}}\n{{Item:{{{member}}}}}"
    assert read(text.encode("cp1252"), "ION") == {
        1: {"id": {"N": "1"}},
        2: "The line is not UTF-8, so the rest of the file is skipped; save the file as UTF-8",
    }
    assert read(text.encode("cp1252"), "ION", encoding="cp1252") == read(text, "ION")
    assert read(text.encode("utf-16"), "ION") == read(text, "ION")


@pytest.mark.parametrize(
    "form", ['"\\"é%s"', "'\\'%s'", "'''a'\n%s'''", "{{ //99%s }}", '{{"%s"}}', "a%s", "/*'%s*/''", '//"%s\n1']
)
def test_ion_refuses_a_huge_integer_but_no_other_run_of_digits(form):
    digits = "9" * 5_000
    rows = read(f"{{Item:{{a:{form % digits}}}}} {{Item:{{a:{digits}}}}}", "ION")
    assert list(rows[1]) == ["a"]
    assert "too large for an item" in rows[2]


def test_binary_ion_reads_like_text_and_reports_a_damaged_name():
    text = '{Item:{name:word,a:[1,2.5,2e0,true,null,{{AQ==}},{b:"é"}],c:$dynamodb_SS::["x"]}}'
    binary = simpleion.dumps(simpleion.loads(text))
    assert read(binary, "ION") == read(text, "ION")
    assert read(binary, "ION")[1]["c"] == {"SS": ["x"]}
    assert read(binary.replace(b"Item", b"\xed\xa0\x80m"), "ION")[1].startswith("Invalid Ion")


def test_csv_lines_that_all_reopen_a_quote_are_parsed_at_most_twice(monkeypatch):
    parsed, reader = [], csv.reader

    def record(line):
        parsed.append(line)
        return line

    monkeypatch.setattr(csv, "reader", lambda lines, **options: reader(map(record, lines), **options))
    rows = read('a","b\n' * 200 + '1,Zürich\n2,"two\nlines"\n', "CSV", header=("id", "city"), lenient=True)
    assert all("not valid CSV" in rows.pop(line) for line in range(1, 201))
    assert rows == {201: ITEM, 202: {"id": {"S": "2"}, "city": {"S": "two\nlines"}}}
    assert len(parsed) <= 2 * 203


def test_without_the_ion_library_a_file_says_what_to_install(monkeypatch):
    monkeypatch.setitem(sys.modules, "amazon.ion", None)
    assert "need amazon-ion" in read("{Item: {id: 1}}", "ION")[1]
