"""A record of any format costs at most what a valid item does, and the largest valid items are still read."""

import asyncio
import gzip
import io
import json
from compression import zstd

import pytest
from amazon.ion import simpleion

from tests.support.builders.router import unhindered_steps
from tests.support.simulated.objects import MemoryObjectStore
from tests.unit.formats.samples import ITEM, JSON, LINE, read
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size
from trizone.dynamo.values import canonical_item, dump
from trizone.formats import json_rows, json_text, rows
from trizone.formats.export_lines import export_lines
from trizone.formats.reader import read_rows
from trizone.formats.rows import TOO_MANY_VALUES, ReadOptions
from trizone.formats.streams import compression_of, peek_lines
from trizone.router.transfers.object_rows import ObjectRows

pytestmark = pytest.mark.extended

MANY = 100_000


OVERSIZED = {
    "json": (JSON, '{"Item":{"v":[' + "[]," * MANY + "1]}}"),
    "json in lines": (JSON, '{\n"v":[' + "1,\n" * MANY + "1]}"),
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
