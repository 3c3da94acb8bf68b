"""The same items in each format that can be compressed or archived, and ways to damage such a file."""

import bz2
import gzip
import io
import json
import lzma
import tarfile
import zipfile
from compression import zstd

from openpyxl import Workbook

PARTS = [[{"id": {"S": f"{part}-{number}"}, "total": {"N": "100"}} for number in range(3)] for part in range(3)]
ITEMS = [item for part in PARTS for item in part]


def json_lines(items):
    return "".join(json.dumps({"Item": item}) + "\n" for item in items).encode()


FILES = {f"{number}.jsonl": json_lines(part) for number, part in enumerate(PARTS)}


def gzipped(data, level=9):
    return gzip.compress(data, level, mtime=0)


def zstd_with_checksum(data):
    return zstd.compress(data, options={zstd.CompressionParameter.checksum_flag: 1})


def tar_of(files=FILES, form=tarfile.GNU_FORMAT, **options):
    """Return an archive that ends with its end marker, without the padding after it."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=form, **options) as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
        end = tar.offset + 2 * tarfile.BLOCKSIZE
    return packed.getvalue()[:end]


def zip_of(files=FILES, method=zipfile.ZIP_DEFLATED):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name, content in files.items():
            archive.writestr(zipfile.ZipInfo(name), content, method)
    return packed.getvalue()


def workbook_parts():
    """Return the parts of a workbook with `ITEMS`, by name."""
    book, saved = Workbook(), io.BytesIO()
    for row in [["id", "total"], *([item["id"]["S"], 100] for item in ITEMS)]:
        book.active.append(row)
    book.save(saved)
    with zipfile.ZipFile(saved) as archive:  # without the theme, which is long, and the time of saving
        return {name: archive.read(name) for name in archive.namelist() if not name.startswith(("xl/theme", "doc"))}


def packed_files():
    """Return a whole file of each kind, by name. Every one has checksums over its content."""
    halves = tar_of()[:1024], tar_of()[1024:]
    return {
        "one.json.gz": gzipped(json_lines(ITEMS)),
        "stored.json.gz": gzipped(json_lines(ITEMS), 0),
        "members.json.gz": b"".join(map(gzipped, FILES.values())),
        "one.json.zst": zstd_with_checksum(json_lines(ITEMS)),
        "frames.json.zst": b"".join(map(zstd_with_checksum, FILES.values())),
        "one.tar.gz": gzipped(tar_of()),
        "stored.tgz": gzipped(tar_of(), 0),
        "members.tar.gz": b"".join(map(gzipped, halves)),
        "one.tar.bz2": bz2.compress(tar_of()),
        "streams.tar.bz2": b"".join(map(bz2.compress, halves)),
        "one.tar.xz": lzma.compress(tar_of(), preset=0),
        "streams.tar.xz": b"".join(lzma.compress(half, preset=0) for half in halves),
        "deflated.zip": zip_of(),
        "stored.zip": zip_of(method=zipfile.ZIP_STORED),
        "bzip2.zip": zip_of(method=zipfile.ZIP_BZIP2),
        "lzma.zip": zip_of(method=zipfile.ZIP_LZMA),
        "book.xlsx": zip_of(workbook_parts()),
    }


def flipped(data, offset, bit=0):
    return data[:offset] + bytes([data[offset] ^ 1 << bit]) + data[offset + 1 :]
