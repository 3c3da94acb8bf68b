"""Ion is parsed by a worker process, so that no file can crash, stall or exhaust the process that imports it."""

import asyncio
import io
import os
import signal
from decimal import Decimal
from random import Random

import pytest
import uvloop
from amazon.ion import simpleion

from tests.support.builders.router import unhindered_steps
from tests.support.simulated.objects import MemoryObjectStore
from tests.unit.formats.samples import read
from trizone.dynamo.errors import ApiError
from trizone.formats import ion_rows
from trizone.formats.ion_rows import VERSION_MARKER
from trizone.formats.reader import read_rows
from trizone.formats.rows import NESTED_TOO_DEEPLY, RECORD_TOO_LARGE, TOO_MANY_VALUES, ReadOptions
from trizone.router.transfers.object_rows import ObjectRows

pytestmark = pytest.mark.extended

GOOD, ITEM = "{Item:{id:7.}} ", {"id": {"N": "7"}}
SLOW = GOOD + "9" * 900_000
"""The library's time grows with the square of an integer's length."""


def binary(kind: int, content: bytes) -> bytes:
    """A value of binary Ion, with its length in four bytes."""
    length = [len(content) >> shift & 0x7F for shift in (21, 14, 7, 0)]
    return bytes([kind << 4 | 14, *length[:3], length[3] | 0x80]) + content


def symbol_table(*symbols: bytes, append: bool = False) -> bytes:
    listed = b"\x87" + binary(11, b"".join(binary(8, each) for each in symbols))
    return binary(14, b"\x81\x83" + binary(13, b"\x86\x71\x03" * append + listed))


def binary_item(value: bytes) -> bytes:
    return VERSION_MARKER + symbol_table(b"Item", b"x" * 1000) + binary(13, b"\x8a" + binary(13, b"\x84" + value))


def nested(depth: int) -> bytes:
    value = b"\x20"
    for _ in range(depth):
        value = binary(11, value)
    return value


def long_symbol(length: int, uses: int) -> str:
    return '$ion_symbol_table::{symbols:["' + "x" * length + '"]} {Item:{v:[' + "$10," * uses + "]}}"


COSTLY = {
    "text list": (lambda: "{Item:{v:[" + "1," * 430_000 + "]}}", TOO_MANY_VALUES),
    "text symbols": (lambda: long_symbol(1000, 5000), TOO_MANY_VALUES),
    "text depth": (lambda: "[" * 100_000, NESTED_TOO_DEEPLY),
    "text length": (lambda: "[" + ('"' + "x" * 100_000 + '",') * 50 + "]", RECORD_TOO_LARGE),
    "text tables": (lambda: ('$ion_symbol_table::{symbols:["' + "x" * 100_000 + '"]} ') * 50, RECORD_TOO_LARGE),
    "text memory": (lambda: long_symbol(500_000, 1_200), ""),
    "binary list": (lambda: binary_item(binary(11, b"\x20" * 430_000)), TOO_MANY_VALUES),
    "binary symbols": (lambda: binary_item(binary(11, b"\x71\x0b" * 5000)), TOO_MANY_VALUES),
    "binary length": (lambda: binary_item(binary(11, binary(10, bytes(100_000)) * 50)), RECORD_TOO_LARGE),
    "binary depth": (lambda: binary_item(nested(5000)), NESTED_TOO_DEEPLY),
    "binary depth within the library's": (lambda: binary_item(nested(990)), NESTED_TOO_DEEPLY),
}


@pytest.mark.parametrize("name", COSTLY)
def test_a_costly_record_is_refused_and_the_next_file_is_read(name):
    content, problem = COSTLY[name]
    (error,) = read(content(), "ION").values()
    assert error.startswith(problem or ("A number, a text or the expansion of symbols is too large", TOO_MANY_VALUES))
    assert read(GOOD, "ION") == {1: ITEM}


async def object_rows(content):
    store = MemoryObjectStore()
    await store.put("rows", content.encode())
    return ObjectRows(store, await anext(store.list()), unhindered_steps()).rows(ReadOptions(format="ION"), 0)


@pytest.fixture
def worker():
    """The process that will parse the next file."""
    assert read(GOOD, "ION") == {1: ITEM}
    return ion_rows._idle[0].process


async def test_a_slow_record_ends_its_file_while_the_event_loop_runs(monkeypatch):
    monkeypatch.setattr(ion_rows, "RECORD_CPU_S", 0.5)
    rows = await object_rows(SLOW)
    assert (await anext(rows))[1].item == ITEM
    refusal, turns = asyncio.ensure_future(anext(rows)), 0
    while not refusal.done():
        await asyncio.sleep(0)
        turns += 1
    assert refusal.result()[1].error.startswith("The record takes more than 0.5 s to parse")
    assert turns > 2_000  # reading the whole file takes a few hundred


def test_replies_larger_than_a_sockets_buffer_reach_a_routers_event_loop():
    async def items():
        rows = await object_rows(('{Item:{id:"' + "x" * 400_000 + '"}}') * 10)
        return [row.item async for _, row in rows]

    assert uvloop.run(items()) == [{"id": {"S": "x" * 400_000}}] * 10
    assert read(GOOD, "ION") == {1: ITEM}


async def test_leaving_a_file_ends_the_worker(worker):
    rows = await object_rows(SLOW)
    await anext(rows)
    await rows.aclose()
    assert worker.returncode is not None
    with pytest.raises(ProcessLookupError):  # a zombie would still be in the group
        os.killpg(worker.pid, 0)


async def test_a_killed_worker_is_not_blamed_on_the_file(worker):
    rows = await object_rows(SLOW)
    await anext(rows)
    os.killpg(worker.pid, signal.SIGKILL)
    with pytest.raises(ApiError, match="The process that parses Ion has ended"):
        await anext(rows)


def test_a_worker_serves_many_files_and_is_replaced_if_it_has_ended(worker):
    assert read(GOOD + "{", "ION")[1] == ITEM
    assert ion_rows._idle[0].process is worker
    worker.kill()
    worker.wait()
    assert read(GOOD, "ION") == {1: ITEM}


def test_two_files_are_read_at_once():
    first, second = (read_rows(io.BytesIO(GOOD.encode() * 5000), ReadOptions(format="ION")) for _ in range(2))
    pairs = zip(filter(None, first), filter(None, second), strict=True)
    assert [(one.item, other.item) for one, other in pairs] == [(ITEM, ITEM)] * 5000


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


def test_text_symbol_tables_are_appended_and_reset():
    tables = '$ion_symbol_table::{symbols:["Item"]} $ion_symbol_table::{imports:$3,symbols:["id"]} '
    item = "{$10:{$11: 7.}}"  # its odd length puts a piece's end at every place
    assert list(read(tables + item * 20_000, "ION").values()) == [ITEM] * 20_000
    assert "symbol is not defined" in read(tables + "$ion_1_0 " + item, "ION")[1]
    assert "symbol is not defined" in read(tables + "$12", "ION")[1]
    shared = '$ion_symbol_table::{imports:[{name:"a",version:1,max_id:999999999}]} '
    for use in ("{Item:{a:$10}}", "{Item:{$10:1}}"):
        assert isinstance(read(shared + use, "ION")[1], str)


def test_binary_symbol_tables_are_appended_and_reset():
    item = binary(13, b"\x8a" + binary(13, b"\x80\x00\x8b\x52\x80\x07"))  # padding, then one member
    tables = VERSION_MARKER + symbol_table(b"Item") + b"\x01\x00" + symbol_table(b"id", append=True)
    found = read(tables + item + VERSION_MARKER + item, "ION")
    assert found[1] == ITEM
    assert "symbol is not defined" in found[2]


def random_value(random: Random, depth: int = 0):
    number = random.getrandbits(random.choice([1, 7, 8, 64, 120])) * random.choice([1, -1])
    scalars = [None, True, False, number, random.random(), 0.0, Decimal(f"{number}E{random.randint(-130, 90)}")]
    scalars += [random.randbytes(random.randrange(200)), "é😀" * random.randrange(50)]
    if depth > 3 or random.random() < 0.6:
        return random.choice(scalars)
    members = [random_value(random, depth + 1) for _ in range(random.randrange(6))]
    return members if random.random() < 0.5 else {f"n{random.randrange(300)}": each for each in members}


def test_binary_ion_reads_as_its_text_does_and_survives_damage():
    random = Random(1)
    values = [{"Item": {"v": random_value(random)}} for _ in range(500)]
    rows = read(simpleion.dumps(values, sequence_as_stream=True), "ION")
    assert rows == read(simpleion.dumps(values, sequence_as_stream=True, binary=False), "ION")
    assert [list(row) for row in rows.values()] == [["v"]] * 500
    data, errors = simpleion.dumps(values[:10], sequence_as_stream=True), 0
    for at in random.sample(range(4, len(data)), 150):
        assert all(row == rows[line] or "Invalid Ion" in row for line, row in read(data[:at], "ION").items()), at
        errors += "Invalid Ion" in str(read(data[:at] + random.randbytes(1) + data[at + 1 :], "ION"))
    assert errors > 10
    assert "cut off" in read(data[:-1], "ION")[10]


def test_only_import_table_refuses_an_integer_as_a_key():
    text = "{Item:{id:7}} {Item:{id:7., n:1}}"
    rows = read(text, "ION")
    assert ("Ion integer" in rows[1], rows[2]) == (True, {"id": {"N": "7"}, "n": {"N": "1"}})
    assert read(text, "ION", lenient=True)[1] == {"id": {"N": "7"}}
