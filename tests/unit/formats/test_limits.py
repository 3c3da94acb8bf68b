"""A record of any format costs at most what a valid item does, and the largest valid items are still read."""

import asyncio
import gzip
import io
import json
from compression import zstd
from decimal import Decimal
from random import Random

import pytest
from amazon.ion import simpleion

from tests.support.builders.router import unhindered_steps
from tests.support.simulated.objects import MemoryObjectStore
from tests.unit.formats.samples import ITEM, JSON, LINE, read
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size
from trizone.dynamo.values import canonical_item, dump
from trizone.formats import ion_binary, json_rows, json_text, rows
from trizone.formats.export_lines import export_lines
from trizone.formats.ion_binary import VERSION_MARKER
from trizone.formats.reader import read_rows
from trizone.formats.rows import TOO_MANY_VALUES, ReadOptions
from trizone.formats.streams import compression_of, peek_lines
from trizone.router.transfers.object_rows import ObjectRows

pytestmark = pytest.mark.extended

MANY = 100_000


def binary(kind: int, content: bytes) -> bytes:
    """A value of binary Ion, with its length in four bytes."""
    length = [len(content) >> shift & 0x7F for shift in (21, 14, 7, 0)]
    return bytes([kind << 4 | 14, *length[:3], length[3] | 0x80]) + content


def symbol_table(*symbols: bytes, append: bool = False) -> bytes:
    listed = b"\x87" + binary(11, b"".join(binary(8, each) for each in symbols))
    return binary(14, b"\x81\x83" + binary(13, b"\x86\x71\x03" * append + listed))


OVERSIZED = {
    "json": (JSON, '{"Item":{"v":[' + "[]," * MANY + "1]}}"),
    "json in lines": (JSON, '{\n"v":[' + "1,\n" * MANY + "1]}"),
    "text list": ("ION", "{Item:{v:[" + "1," * MANY + "]}}"),
    "text expression": ("ION", "{Item:{v:(" + "()" * MANY + ")}}"),
    "text operators": ("ION", "{Item:{v:(" + "a+" * MANY + ")}}"),
    "text long symbol": ("ION", '$ion_symbol_table::{symbols:["' + "x" * 1000 + '"]} [' + "$10," * 9 + "]"),
    "binary list": ("ION", VERSION_MARKER + binary(11, b"\x20" * MANY)),
    "binary padding": ("ION", VERSION_MARKER + binary(11, b"\x00" * MANY)),
    "binary symbols": ("ION", VERSION_MARKER + symbol_table(*[b""] * 3000)),
    "binary long symbol": ("ION", VERSION_MARKER + symbol_table(b"x" * 1000) + binary(11, b"\x71\x0a" * 9)),
    "typed csv": ("CSV", 'id (S),v (L)\na,"[' + "1," * MANY + '1]"'),
}


@pytest.mark.parametrize("name", OVERSIZED)
def test_a_record_with_too_many_values_is_refused(monkeypatch, name):
    monkeypatch.setattr(rows, "VALUES_MAX", 1000)
    kind, data = OVERSIZED[name]
    (error,) = read(data, kind, lenient=True).values()
    assert error.startswith(TOO_MANY_VALUES)


def test_csv_with_too_many_cells_or_lines_is_refused():
    assert read("id,v\n" + "1," * 300_000 + "\n2,b\n", "CSV") == {
        2: TOO_MANY_VALUES,
        3: {"id": {"S": "2"}, "v": {"S": "b"}},
    }
    assert read("id" + "," * 500_000 + "\n1\n", "CSV")[1].startswith(TOO_MANY_VALUES)
    assert "more lines than" in read('id\n"' + "\n" * 500_000 + '"', "CSV")[2]


@pytest.mark.extended_once
@pytest.mark.parametrize("form", [JSON, "ION", "binary"])
@pytest.mark.parametrize(
    "value",
    [
        {"L": [{"S": ""}] * 409_000},
        {"L": [{"L": []}] * 102_000},
        {"L": [{"SS": ["a"]}] * 180_000},
        {"S": ",[{'" * 102_000},
    ],
    ids=["empty strings", "empty lists", "sets", "punctuation"],
)
def test_the_densest_valid_items_are_read(form, value):
    item = {"v": value}
    assert item_size(item) <= ITEM_SIZE_MAX
    data = export_lines([dump(item)], JSON if form == JSON else "ION")
    if form == "binary":
        data = simpleion.dumps(simpleion.loads(data.decode(), text_buffer_size_limit=1 << 20))
    assert read(data, JSON if form == JSON else "ION") == {1: item}


@pytest.mark.parametrize(
    "annotation",
    [
        "$ion_symbol_table::",
        "'$ion_symbol_table' /**/ ::",
        "'\\x24ion_symbol_table'" + " " * 100_000 + "::",
        "$3::a::",
    ],
    ids=range(4),
)
def test_text_ion_may_have_symbol_tables(annotation):
    plain = "{Item:{'$ion_symbol_table':'\\n','$3':$3a,a:\"$ion_symbol_table::\",b:'\\t'::1,c:$ion_1_0}} "
    texts = {"$ion_symbol_table": "\n", "$3": "$3a", "a": "$ion_symbol_table::", "c": "$ion_1_0"}
    item = {name: {"S": text} for name, text in texts.items()} | {"b": {"N": "1"}}
    table = annotation + '{symbols:["Item","$dynamodb_SS"]} '
    found = read(plain + table + "{$10:{a:$010,b:$11::[$4],c:$3::{symbols:[]},d:x::$4}} " + plain, "ION")
    by_ids = {"a": {"S": "Item"}, "b": {"SS": ["name"]}, "c": {"M": {"symbols": {"L": []}}}, "d": {"S": "name"}}
    assert found == {1: item, 2: by_ids, 3: item}


def test_text_symbol_tables_are_appended_reset_and_bounded(monkeypatch):
    first, more = '$ion_symbol_table::{symbols:["%s"]} ', '$ion_symbol_table::{imports:$3,symbols:["%s"]} '
    tables, item = first % "Item" + more % "id", "{$10:{$11:7}}"  # its odd length puts a piece's end at every place
    assert list(read(tables + item * 20_000, "ION").values()) == [{"id": {"N": "7"}}] * 20_000
    for reset in ("$ion_1_0 ", "$ion_symbol_table::null.struct "):
        assert "symbol 10 is not defined" in read(tables + reset + item, "ION")[1]
    assert "symbol 12 is not defined" in read(tables + "$12", "ION")[1]
    assert "is unknown" in read('$ion_symbol_table::{imports:[{name:"a",version:1,max_id:999999999}]}', "ION")[1]
    monkeypatch.setattr(ion_binary, "_SYMBOL_BYTES_MAX", 10_000)
    assert "symbol table is larger" in read(more % ("x" * 1000) * 10, "ION")[1]
    assert read(first % ("x" * 1000) * 10, "ION") == {}


def test_binary_symbol_tables_are_appended_reset_and_bounded(monkeypatch):
    item = binary(13, b"\x8a" + binary(13, b"\x80\x00\x8b\x21\x07"))  # padding, then one member
    tables = VERSION_MARKER + symbol_table(b"Item") + b"\x01\x00" + symbol_table(b"id", append=True)
    found = read(tables + item + VERSION_MARKER + item, "ION")
    assert found[1] == {"id": {"N": "7"}}
    assert "symbol 10 is not defined" in found[2]
    monkeypatch.setattr(ion_binary, "_SYMBOL_BYTES_MAX", 10_000)
    assert "symbol table is larger" in read(VERSION_MARKER + symbol_table(b"x" * 1000, append=True) * 10, "ION")[1]
    assert read(VERSION_MARKER + symbol_table(b"x" * 1000) * 10, "ION") == {}


def test_binary_ion_pauses_within_a_long_value_and_takes_any_depth():
    data = VERSION_MARKER + binary(11, b"\x20" * MANY)
    assert list(read_rows(io.BytesIO(data), ReadOptions(format="ION"))).count(None) > 10
    nested = b"\x20"
    for _ in range(5000):
        nested = binary(11, nested)
    item = binary(13, b"\x8a" + binary(13, b"\x84" + nested))
    assert read(VERSION_MARKER + symbol_table(b"Item") + item, "ION") == {1: "The value is nested too deeply"}


def random_value(random: Random, depth: int = 0):
    number = random.getrandbits(random.choice([1, 7, 8, 64, 120])) * random.choice([1, -1])
    scalars = [None, True, False, number, random.random(), 0.0, Decimal(f"{number}E{random.randint(-130, 90)}")]
    scalars += [random.randbytes(random.randrange(200)), "é😀" * random.randrange(50)]
    if depth > 3 or random.random() < 0.6:
        return random.choice(scalars)
    members = [random_value(random, depth + 1) for _ in range(random.randrange(6))]
    return members if random.random() < 0.5 else {f"n{random.randrange(300)}": each for each in members}


def test_binary_ion_reads_what_the_library_writes_and_survives_damage():
    random = Random(1)
    values = [{"Item": {"v": random_value(random)}} for _ in range(500)]
    data = simpleion.dumps(values, sequence_as_stream=True)
    parsed = ion_binary.binary_values(io.BufferedReader(io.BytesIO(data)), MANY)
    assert [each for each in parsed if each is not ion_binary.NO_VALUE] == values
    data, errors = simpleion.dumps(values[:10], sequence_as_stream=True), 0
    whole = read(data, "ION")
    for at in range(4, len(data)):
        assert all(row == whole[line] or "Invalid Ion" in row for line, row in read(data[:at], "ION").items())
        errors += "Invalid Ion" in str(read(data[:at] + random.randbytes(1) + data[at + 1 :], "ION"))
    assert errors > 10
    assert "cut off" in read(data[:-1], "ION")[10]


@pytest.mark.parametrize("indent", [None, 1])
@pytest.mark.parametrize("wrap", [list, lambda items: {"Count": 1, "Items": items, "LastEvaluatedKey": ITEM}])
def test_arrays_and_scans_of_any_length_are_read_in_pieces(monkeypatch, indent, wrap):
    monkeypatch.setattr("trizone.formats.reader.PIECE_LENGTH", 8192)
    monkeypatch.setattr(json_rows, "PIECE_LENGTH", 8192)
    monkeypatch.setattr(json_text, "LINE_LENGTH_MAX", 8192)
    monkeypatch.setattr(json_text, "RECORD_BYTES_MAX", 8192)
    items = [canonical_item({"id": {"S": "😀" * (n % 300)}, "b": {"BOOL": False}}) for n in range(400)]
    text = json.dumps(wrap(items), indent=indent) * 2
    options = ReadOptions(format=JSON, keys=("id",), lenient=True)
    assert [row.item for row in read_rows(io.BytesIO(text.encode()), options)] == items * 2


def test_an_overlong_line_spoils_no_other(monkeypatch):
    monkeypatch.setattr("trizone.formats.reader.PIECE_LENGTH", 30)
    monkeypatch.setattr(json_rows, "PIECE_LENGTH", 30)
    monkeypatch.setattr(json_rows, "LINE_LENGTH_MAX", 100)
    assert read(LINE + b"a" * 1000 + b"\n" + LINE, JSON, lenient=True) == {1: ITEM, 2: json_rows.TOO_LONG, 3: ITEM}


def test_a_sample_of_long_lines_is_short():
    start, lines = peek_lines(iter(["a" * (3 << 20)] * 20), 20)
    assert (len(start), len(list(lines))) == (2, 20)


def test_a_header_without_the_key_fails_its_file_once():
    (error,) = read("ID\n1\n2\n", "CSV").values()
    assert "lacks the key column 'id'" in error
    assert "lacks the key column" in read("1\n", "CSV", header=("ID",))[1]


@pytest.mark.parametrize("first", [b"\x50", b"\x5f"])
def test_zstd_may_begin_with_a_skippable_frame(first):
    data = first + b"\x2a\x4d\x18\x04\0\0\0skip" + zstd.compress(LINE)
    assert read(data, JSON, compression=compression_of(data[:4])) == {1: ITEM}


def test_zstd_frames_are_bounded_for_each_record_and_not_for_the_file(monkeypatch):
    monkeypatch.setattr("trizone.formats.streams.FRAMES_MAX", 100)
    assert len(read(zstd.compress(LINE) * 1000, JSON, compression="ZSTD")) == 1000
    for content in (b"", b" "):
        assert "too many ZSTD frames" in read(zstd.compress(content) * 1000, JSON, compression="ZSTD")[1]


@pytest.mark.parametrize(("line", "skip"), [(b" \n", 0), (LINE, 10)], ids=["empty", "skipped"])
async def test_other_requests_get_a_turn_after_each_row_that_nobody_sees(line, skip):
    store, turns = MemoryObjectStore(), []
    await store.put("rows", gzip.compress(line * 10))
    source = ObjectRows(store, await anext(store.list()), unhindered_steps())

    def turn() -> None:
        turns.append(asyncio.get_running_loop().call_soon(turn))

    turn()
    assert [each async for each in source.rows(ReadOptions(format=JSON, compression="GZIP"), skip)] == []
    turns[-1].cancel()
    assert len(turns) > 10
