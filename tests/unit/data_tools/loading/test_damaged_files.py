"""A file that is cut or has a flipped bit gives the right items or an error, and with a checksum no wrong item."""

import bz2
import json
import lzma
import tarfile
import tracemalloc
import zipfile
from itertools import accumulate
from random import Random

import pytest
from amazon.ion import simpleion

from tests.support.builders.router import unhindered_steps
from tests.support.samples import packed_files as samples
from tests.support.samples.packed_files import FILES, ITEMS, flipped, gzipped, json_lines, tar_of, zip_of
from tests.support.simulated.objects import MemoryObjectStore
from trizone.data_tools.loading.archives import unpacked
from trizone.data_tools.loading.options import ImportOptions, ImportReporter
from trizone.data_tools.loading.reading import file_rows
from trizone.data_tools.loading.sources import find_source
from trizone.dynamo.values import canonical_item, dump
from trizone.errors import CommandError
from trizone.formats.export_lines import export_lines
from trizone.formats.rows import Findings, ReadOptions
from trizone.router.transfers import object_rows
from trizone.router.transfers.file_load import list_objects
from trizone.toolkit.terminal.progress import ignore_progress

pytestmark = pytest.mark.extended

SEED = 7
PACKED = samples.packed_files()
WHOLE_MEMBERS = {
    "members.json.gz": set(accumulate(len(gzipped(each)) for each in FILES.values())),
    "frames.json.zst": set(accumulate(len(samples.zstd_with_checksum(each)) for each in FILES.values())),
}
"""A cut between two members leaves a valid file."""
TIERS = pytest.mark.parametrize("count", [12, pytest.param(None, marks=pytest.mark.slow)], ids=["some", "all"])


def imported(path, content=None, forced=None):
    """Return the items that the command would write, and whether it would exit with 0."""
    if content is not None:
        path.write_bytes(content)
    reporter, rows = ImportReporter(ignore_progress), []
    try:
        with unpacked(path, reporter.warn) as folder:
            for each, kind in find_source(folder, None, forced, None, reporter).files:
                with each.open("rb") as file:
                    rows += file_rows(file, kind, ImportOptions(), Findings(), ("id",), {})
    except CommandError:
        return [], False
    items = [canonical_item(row.item) for row in rows if not row.error]
    return items, reporter.complete and len(items) == len(rows)


def refusal(path, content):
    path.write_bytes(content)
    with pytest.raises(CommandError) as raised, unpacked(path, print):
        pass
    return str(raised.value)


def offsets(length, count):
    """Return all offsets, or those at both ends and `count` others."""
    if count is None or length <= count:
        return range(length)
    return sorted({0, 1, 3, length - 5, length - 1, *Random(SEED).sample(range(length), count)})


def damaged(name, count):
    """Yield a description, the content, and whether it is cut. In three files, each bit is flipped in turn."""
    data, random = PACKED[name], Random(SEED)
    for at in offsets(len(data), count):
        if at not in WHOLE_MEMBERS.get(name, ()):
            yield f"cut at {at}", data[:at], True
        for bit in (
            range(8)
            if count is None and name in ("one.json.gz", "one.json.zst", "deflated.zip")
            else [random.randrange(8)]
        ):
            yield f"bit {bit} of {at}, seed {SEED}", flipped(data, at, bit), False


@pytest.mark.rotating_repeats
@TIERS
@pytest.mark.parametrize("name", PACKED)
def test_a_damaged_file_gives_all_items_or_none(tmp_path, name, count):
    assert imported(tmp_path / name, PACKED[name]) == (ITEMS, True)
    for how, content, is_cut in damaged(name, count):
        assert imported(tmp_path / name, content) in [([], False)] + [(ITEMS, True)] * (not is_cut), how


async def object_items(key, content, compression, skip=0):
    store, options = MemoryObjectStore(), ReadOptions(format="DYNAMODB_JSON", compression=compression)
    await store.put(key, content)
    (info,) = await list_objects(store, "")
    rows = [row async for _, row in object_rows.ObjectRows(store, info, unhindered_steps()).rows(options, skip)]
    return [row.item for row in rows if not row.error], sum(bool(row.error) for row in rows)


@TIERS
@pytest.mark.parametrize("name", [name for name in PACKED if ".json." in name])
async def test_a_damaged_object_gives_a_job_all_items_or_one_error(name, count):
    compression = "GZIP" if name.endswith(".gz") else "ZSTD"
    assert await object_items(name, PACKED[name], compression) == (ITEMS, 0)
    for how, content, is_cut in damaged(name, count):
        assert await object_items(name, content, compression) in [([], 1)] + [(ITEMS, 0)] * (not is_cut), how


async def test_an_object_of_many_ranges_is_verified_and_then_read_from_its_start(monkeypatch):
    monkeypatch.setattr(object_rows, "RANGE_BYTES", 100_000)
    monkeypatch.setattr(object_rows, "AHEAD_BYTES", 600_000)
    items = [{"id": {"S": str(number)}, "text": {"S": "x" * 10_000}} for number in range(200)]
    data = gzipped(json_lines(items), 0)
    assert await object_items("a.gz", data, "GZIP") == (items, 0)
    assert await object_items("a.gz", data, "GZIP", skip=150) == (items[150:], 0)
    for skip in (0, 150):
        assert await object_items("a.gz", flipped(data, len(data) - 100), "GZIP", skip) == ([], 1)


TAR_SHARES = 8
TAR_FORMS = pytest.mark.parametrize("form", [tarfile.GNU_FORMAT, tarfile.PAX_FORMAT], ids=["gnu", "pax"])
TAR_TIERS = pytest.mark.parametrize(
    ("count", "share"),
    [
        pytest.param(12, slice(None), id="some"),
        *(
            pytest.param(None, slice(first, None, TAR_SHARES), marks=pytest.mark.slow, id=f"all-{first}")
            for first in range(TAR_SHARES)
        ),
    ],
)
"""All offsets are too many for one test's timeout, so several tests share them."""


def tar_with_long_names(form):
    return tar_of({"long" * 30 + name: each for name, each in FILES.items()}, form)


@TAR_TIERS
@TAR_FORMS
def test_a_plain_tar_archive_reveals_cuts(tmp_path, form, count, share):
    data, path = tar_with_long_names(form), tmp_path / "a.tar"
    assert imported(path, data) == imported(path, data + bytes(9_000)) == (ITEMS, True)
    for at in sorted({*offsets(len(data), count), *range(0, len(data), 512)})[share]:
        assert imported(path, data[:at]) == imported(path, forced="DYNAMODB_JSON") == ([], False), at


@TAR_TIERS
@TAR_FORMS
def test_a_plain_tar_archive_reveals_damaged_headers(tmp_path, form, count, share):
    data, path = tar_with_long_names(form), tmp_path / "a.tar"
    for header in (at for at in range(0, len(data), 512) if data[at + 257 : at + 262] == b"ustar"):
        assert imported(path, data[:header] + bytes(1024) + data[header + 1024 :]) == ([], False), header
        for at in offsets(512, count)[share]:
            assert imported(path, flipped(data, header + at, at % 8)) in (([], False), (ITEMS, True)), (header, at)


@pytest.mark.parametrize("name", ["one.json.gz", "members.json.gz", "one.json.zst", "one.tar.gz", "one.tar.xz"])
@pytest.mark.parametrize("tail", [b"x", b"\x1f\x8b", b"some other file\n", b"\0\0x"])
def test_bytes_after_the_last_member_are_damage(tmp_path, name, tail):
    assert imported(tmp_path / name, PACKED[name] + tail) == ([], False)


def test_harmless_forms_are_read(tmp_path):
    tar = tar_of()
    for name, content in {
        "padded.json.gz": PACKED["one.json.gz"] + bytes(100),
        "padded.tgz": PACKED["one.tar.gz"] + bytes(100),
        "padded.tar.bz2": PACKED["one.tar.bz2"].ljust(10_240, b"\0"),
        "padded.tar.xz": PACKED["one.tar.xz"].ljust(10_240, b"\0"),
        "padded-streams.tar.xz": b"".join(lzma.compress(each, preset=0) + bytes(4) for each in (tar[:700], tar[700:])),
        "unpacked-by-a-browser.json.gz": json_lines(ITEMS),
        "unpacked-by-a-browser.tar.gz": tar_of(),
        "misnamed.zip": json_lines(ITEMS),
        "self-extracting.zip": b"#!/bin/sh\n\0" + zip_of(),
        "folders.zip": zip_of({"empty/": b"", **FILES}),
        "commit.tar": tar_of(form=tarfile.PAX_FORMAT, pax_headers={"comment": "as git archive writes"}),
    }.items():
        assert imported(tmp_path / name, content) == (ITEMS, True), name


def test_a_second_archive_after_or_inside_the_first_does_not_stand_in_for_it(tmp_path):
    assert "after its end marker" in refusal(tmp_path / "a.tar", tar_of() * 2)
    outer = zip_of({"inner.zip": zip_of(), **FILES}, zipfile.ZIP_STORED)
    assert "lacks its first file" in refusal(tmp_path / "a.zip", outer[: len(zip_of()) + 100])


@pytest.mark.parametrize("name", ["more.json.gz", "000000_0.gz", "000000_0"])
def test_a_damaged_file_in_a_folder_is_an_error_whatever_its_name(tmp_path, name):
    (tmp_path / "items.json").write_bytes(json_lines(ITEMS))
    (tmp_path / name).write_bytes(PACKED["one.json.gz"][:30])
    assert imported(tmp_path) == (ITEMS, False)


PLAIN = [{"id": item["id"]["S"], "total": 100} for item in ITEMS[:3]]
DOCUMENTS = {
    "array.json": json.dumps(PLAIN).encode(),
    "indented.json": json.dumps(PLAIN, indent=1).encode(),
    "rows.json": ("[\n" + ",\n".join(map(json.dumps, PLAIN)) + "\n]").encode(),
    "scan.json": json.dumps({"Items": ITEMS[:3], "Count": 3}, indent=1).encode(),
    "batch.json": json.dumps({"orders": [{"PutRequest": {"Item": item}} for item in ITEMS[:3]]}).encode(),
}


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", DOCUMENTS)
def test_a_cut_json_document_is_an_error(tmp_path, name):
    data = DOCUMENTS[name]
    assert imported(tmp_path / name, data) == (ITEMS[:3], True)
    for at in range(1, len(data)):
        items, is_complete = imported(tmp_path / name, data[:at])
        assert (items, is_complete) == (ITEMS[: len(items)], False), at


@pytest.mark.parametrize("name", ["lines.json", "text.ion", "binary.ion"])
def test_a_cut_within_a_record_is_an_error(tmp_path, name):
    records = {
        "lines.json": [json_lines([item]) for item in ITEMS[:2]],
        "text.ion": [export_lines([dump(item)], "ION") for item in ITEMS[:2]],
        "binary.ion": [simpleion.dumps({"Item": item}, binary=True) for item in PLAIN[:2]],
    }[name]
    assert imported(tmp_path / name, b"".join(records)) == (ITEMS[:2], True)
    last = records[1].rstrip(b"\n")
    # In Ion, a version marker and a symbol table are values of their own, after which a file may end.
    begins = {"lines.json": 0, "text.ion": len("$ion_1_0 "), "binary.ion": last.rindex(b"total") + len("total")}[name]
    for at in range(begins + 1, len(last)):
        assert imported(tmp_path / name, records[0] + last[:at]) == (ITEMS[:1], False), at


async def test_an_endless_record_is_not_verified_to_its_end(monkeypatch):
    monkeypatch.setattr("trizone.formats.streams.UNBROKEN_BYTES_MAX", 1 << 20)
    assert await object_items("a.gz", gzipped(json_lines(ITEMS) + b"x" * (2 << 20)), "GZIP") == ([], 1)
    spaced = (json_lines(ITEMS[:1]) + b" " * (1 << 19)) * 5
    assert await object_items("a.gz", gzipped(spaced), "GZIP") == (ITEMS[:1] * 5, 0)


@pytest.mark.parametrize("method", [zipfile.ZIP_BZIP2, zipfile.ZIP_LZMA], ids=["bzip2", "lzma"])
@pytest.mark.slow
def test_a_zip_member_is_unpacked_in_pieces(tmp_path, method):
    files = {"zeros": bytes(40 << 20), "random": Random(SEED).randbytes(1_200_000), "empty": b""}
    (path := tmp_path / "a.zip").write_bytes(zip_of(files, method))
    tracemalloc.start()
    try:
        with unpacked(path, print) as folder:
            assert tracemalloc.get_traced_memory()[1] < 20 << 20
            assert {each.name: each.read_bytes() for each in folder.iterdir()} == files
    finally:
        tracemalloc.stop()


def test_only_the_part_of_an_lzma_dictionary_that_a_member_fills_is_limited(tmp_path, monkeypatch):
    monkeypatch.setattr("trizone.formats.zip_files.DICTIONARY_BYTES_MAX", 1_000)
    assert imported(tmp_path / "a.zip", PACKED["lzma.zip"]) == (ITEMS, True)
    assert "unpack it yourself" in refusal(tmp_path / "a.zip", zip_of({"a": bytes(1_001)}, zipfile.ZIP_LZMA))


def header_of(kind, size):
    entry = tarfile.TarInfo("x")
    entry.type, entry.size = kind, size
    return entry.tobuf(tarfile.GNU_FORMAT)


@pytest.mark.parametrize("kind", [tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK, tarfile.XHDTYPE, tarfile.XGLTYPE])
def test_a_huge_tar_header_is_refused_before_it_is_read(tmp_path, kind):
    for before in (b"", tar_of()[:-1024]):
        assert "larger than 1 MB" in refusal(tmp_path / "a.tar.gz", gzipped(before + header_of(kind, 1100 << 20)))


def test_other_sizes_and_counts_of_an_archive_are_bounded(tmp_path, monkeypatch):
    tar, archive = tmp_path / "a.tar", tmp_path / "a.zip"
    assert "unpack it yourself" in refusal(tar, header_of(tarfile.REGTYPE, 5 << 30))
    assert "cannot be unpacked" in refusal(tar, header_of(tarfile.REGTYPE, -512) + bytes(1024))
    assert "cannot be unpacked" in refusal(tar, header_of(tarfile.GNUTYPE_LONGNAME, 0) * 3_000)
    assert "nested more than 100" in refusal(archive, zip_of({"a/" * 1_500 + "a.json": b""}))
    many = {str(number): "x" for number in range(101)}
    assert "too many attributes" in refusal(tar, tar_of(form=tarfile.PAX_FORMAT, pax_headers=many))
    monkeypatch.setattr("trizone.data_tools.loading.archives.HEADERS_BYTES_MAX", 1_000)
    assert "too many attributes" in refusal(tar, tar_of({"/" * 6_000 + "a": b""}))
    monkeypatch.setattr("trizone.data_tools.loading.archives.MEMBERS_MAX", 2)
    assert "more than 2 files" in refusal(tar, tar_of())
    monkeypatch.setattr("trizone.formats.zip_files.MEMBERS_MAX", 2)
    assert "lists more than 2 files" in refusal(archive, zip_of())


def test_a_zip_with_the_name_of_a_tar_archive_is_read(tmp_path):
    assert imported(tmp_path / "a.tar.gz", PACKED["deflated.zip"]) == (ITEMS, True)


def test_a_file_that_cannot_be_examined_is_not_skipped(tmp_path):
    (tmp_path / "a.json").write_bytes(json_lines(ITEMS))
    (tmp_path / "b.json").symlink_to("x" * 300)  # fails for root too, unlike a missing permission
    with pytest.raises(OSError, match=r"b\.json"):
        imported(tmp_path)


def test_a_bzip2_block_that_unpacks_to_wrong_bytes_is_called_damaged(tmp_path):
    data = bz2.compress(tar_of({"a.json": Random(SEED).randbytes(20_000)}, tarfile.GNU_FORMAT))
    assert "it is damaged" in refusal(tmp_path / "a.tar.bz2", flipped(data, 16, 0))  # in the block's start position
