"""Opens a zip archive or a workbook, with the checks of its directory that `zipfile` leaves out."""

import struct
import zipfile
import zlib
from collections.abc import Iterator
from copy import copy
from functools import partial
from typing import IO, TYPE_CHECKING, Final

if TYPE_CHECKING:  # CPython may be built without these, so only a member that needs one imports it
    import bz2
    import lzma

MEMBERS_MAX: Final = 100_000
DIRECTORY_BYTES_MAX: Final = 16 << 20
DICTIONARY_BYTES_MAX: Final = 256 << 20
"""The largest LZMA dictionary that a member may need. The highest level of 7-Zip takes that much."""
_MEMBER_MAGIC: Final = b"PK\x03\x04"
_PIECE_BYTES: Final = 1 << 20
_LZMA_HEADER: Final = struct.Struct("<4xBI")
"""The writer's version and the length of the rest, then the coder's parameters and the size of its dictionary."""


class CheckedZip(zipfile.ZipFile):
    """A zip file whose directory is bounded and complete. The constructor raises what `ZipFile`'s does.

    A member's name and checksum are only verified when it is opened and read to its end.
    """

    def __init__(self, file: IO[bytes]) -> None:
        file.seek(0)
        begins_with_member = file.read(len(_MEMBER_MAGIC)) == _MEMBER_MAGIC
        # Only this private function gives the end record, and it is the one by which zipfile finds the directory.
        if not (end := zipfile._EndRecData(file)):  # type: ignore[attr-defined]
            raise zipfile.BadZipFile("it is cut off, or no zip file")
        count, size = end[4:6]  # the directory's entries and bytes
        if count > MEMBERS_MAX or size > DIRECTORY_BYTES_MAX:
            limit = f"{MEMBERS_MAX:,} files or {DIRECTORY_BYTES_MAX >> 20} MB of names"
            raise zipfile.BadZipFile(f"it lists more than {limit}")
        super().__init__(file)
        members = self.infolist()
        if (len(members) - count) % (1 << 16):  # old writers let the count overflow
            raise zipfile.BadZipFile(f"its directory lists {len(members)} of {count} files")
        # If no entry has the offset 0, this is another archive's directory, such as that of one stored inside the file.
        if begins_with_member and all(each.header_offset for each in members):
            raise zipfile.BadZipFile("its directory lacks its first file")

    def pieces(self, entry: zipfile.ZipInfo) -> Iterator[bytes]:
        """Yield a member's content in pieces of bounded size, and verify it. Raises what reading a member does."""
        if entry.compress_type not in (zipfile.ZIP_BZIP2, zipfile.ZIP_LZMA):
            with self.open(entry) as content:
                yield from iter(partial(content.read, _PIECE_BYTES), b"")
            return
        # With these methods, zipfile unpacks all that it has read at once, and a kilobyte of bzip2 may hold a gigabyte.
        # So open the member as if it were not compressed, and decompress it here.
        raw = copy(entry)
        raw.compress_type = zipfile.ZIP_STORED
        raw.file_size = entry.compress_size
        del raw.CRC  # it covers the decompressed content
        left = entry.file_size
        checksum = 0
        with self.open(raw) as packed:
            is_bzip2 = entry.compress_type == zipfile.ZIP_BZIP2
            decompressor = _bzip2_decompressor() if is_bzip2 else _lzma_decompressor(packed, left)
            while left and not decompressor.eof:
                data = packed.read(_PIECE_BYTES) if decompressor.needs_input else b""
                if decompressor.needs_input and not data:
                    break
                piece = decompressor.decompress(data, min(left, _PIECE_BYTES))
                yield piece
                left -= len(piece)
                checksum = zlib.crc32(piece, checksum)
        if left or checksum != entry.CRC:
            raise zipfile.BadZipFile(f"Bad CRC-32 for file {entry.filename!r}")


def _bzip2_decompressor() -> bz2.BZ2Decompressor:
    import bz2

    return bz2.BZ2Decompressor()


def _lzma_decompressor(packed: IO[bytes], size: int) -> lzma.LZMADecompressor:
    """Read the header of a member of `size` bytes, and return the decompressor for the rest."""
    import lzma

    if not size:  # nothing will be decompressed, and the header may be missing
        return lzma.LZMADecompressor()
    parameters, dictionary = _LZMA_HEADER.unpack(packed.read(_LZMA_HEADER.size).ljust(_LZMA_HEADER.size, b"\0"))
    dictionary = min(dictionary, size)
    if dictionary > DICTIONARY_BYTES_MAX:
        raise zipfile.BadZipFile(f"it needs more than {DICTIONARY_BYTES_MAX >> 20} MB of memory, so unpack it yourself")
    # LZMA packs its three parameters into one byte, as (pb * 5 + lp) * 9 + lc.
    coder = {"lc": parameters % 9, "lp": parameters // 9 % 5, "pb": parameters // 45}
    return lzma.LZMADecompressor(lzma.FORMAT_RAW, filters=[{"id": lzma.FILTER_LZMA1, "dict_size": dictionary, **coder}])
