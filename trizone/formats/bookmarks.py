"""Reads an ImportTable file of JSON lines or CSV from a bookmark on, without parsing what lies before it.

The parser gets the file's *head*, which ends with its first row and so includes any header, and then the content after
the bookmark. That first row is dropped. Offsets count the bytes of the decompressed content. Ion, whose symbols depend
on earlier values, and UTF-16 get no bookmarks.
"""

import codecs
import io
from collections.abc import Generator, Iterator
from typing import IO

import msgspec

from trizone.cluster.runtime.text_decoding import is_utf16
from trizone.formats.reader import read_rows
from trizone.formats.rows import RECORD_BYTES_MAX, FileError, FileRow, OnWait, ReadOptions
from trizone.formats.streams import STEP_BYTES, Decompressor, text_lines


class Bookmark(msgspec.Struct, frozen=True, array_like=True):
    """The place after so many rows, lines and bytes. `head` is the length of the file's head."""

    rows: int
    lines: int
    offset: int
    head: int


class BookmarkedRows:
    """The rows of one file. It is read by ImportTable's rules, under which no parser reads beyond its row."""

    def __init__(self, file: IO[bytes], options: ReadOptions) -> None:
        assert not options.lenient
        self._file = file
        self._options = options
        self._content = Decompressor(file, options.compression)
        self._start: Bookmark | None = None
        self._lines = self._offset = self._head = 0
        self._passed = 0, 0, 0  # the rows, lines and bytes up to the last row after which reading may go on
        self._is_utf8 = False

    @property
    def bookmark(self) -> Bookmark | None:
        """A place at or shortly before the end of the last row that `rows` has yielded."""
        return Bookmark(*self._passed, self._head) if self._is_utf8 and 0 < self._head <= RECORD_BYTES_MAX else None

    @property
    def decompressed_size(self) -> int:
        """The bytes of a compressed file's content so far, including those before the bookmark."""
        return self._content.size

    def skip_to(self, bookmark: Bookmark) -> Iterator[None]:
        """Move there in short steps, before `rows` is called. A compressed file is decompressed up to there.

        Raises FileError.
        """
        head, at = b"", 0
        while at < bookmark.offset:
            if at == bookmark.head and self._options.compression == "NONE":
                self._file.seek(bookmark.offset)
                break
            data = self._content.read(min(STEP_BYTES, (bookmark.head if at < bookmark.head else bookmark.offset) - at))
            if not data:
                raise FileError("The file has become shorter")
            if at < bookmark.head:
                head += data
            at, self._content.frames = at + len(data), 0
            yield
        self._content.unread(head + b"\n" if head.endswith(b"\r") else head)  # no blank line may join that ending
        self._start = bookmark

    def rows(self, on_wait: OnWait | None = None) -> Generator[tuple[int, FileRow | None]]:
        """Yield what `read_rows` does, each with the number of rows before it."""
        start, index, line_shift = self._start, 0, 0
        for row in read_rows(
            self._file, self._options, content=self._content, split=self._counted_lines, on_wait=on_wait
        ):
            if row is None:
                yield index, None
            elif start is not None:
                line_shift, self._head = start.lines - self._lines, start.head
                index, self._lines, self._offset = self._passed = start.rows, start.lines, start.offset
                start = None
            else:
                row.line += line_shift
                if not row.malformed:  # such a row ends the file
                    self._passed, self._head = (index + 1, self._lines, self._offset), self._head or self._offset
                yield index, row
                index += 1

    def _counted_lines(self, content: io.BufferedReader, encoding: str, cut_at: int) -> Iterator[str]:
        start = content.peek(len(codecs.BOM_UTF8))
        self._is_utf8 = not encoding and not is_utf16(start)
        self._offset = len(codecs.BOM_UTF8) if start.startswith(codecs.BOM_UTF8) else 0
        for line in text_lines(content, encoding, cut_at):
            self._lines += 1
            if self._is_utf8:
                self._offset += len(line if line.isascii() else line.encode())
            yield line
