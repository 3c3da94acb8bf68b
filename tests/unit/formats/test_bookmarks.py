"""Reading from a bookmark gives the same rows as reading from the start."""

import codecs
import gzip
import io

import pytest
from hypothesis import given
from hypothesis import strategies as st

from trizone.formats.bookmarks import BookmarkedRows
from trizone.formats.reader import read_rows
from trizone.formats.rows import ReadOptions

JSON = [b'{"Item":{"id":{"S":"a"}}}', '{"Item":{"id":{"S":"é€"}}}'.encode(), b'{"Item":{"id":{"S":"\xff"}}}', b"{", b""]
CSV = [b"id,text", "é,€".encode(), b'1,"two\nlines"', b"\xff,1", codecs.BOM_UTF8 + b"1,2", b"1", b'"1"2,3', b""]


def reader_of(data, options):
    return BookmarkedRows(io.BytesIO(gzip.compress(data) if options.compression == "GZIP" else data), options)


def rest_of(reader):
    return [(index, row, reader.bookmark) for index, row in reader.rows() if row]


@pytest.mark.parametrize(("kind", "lines"), [("DYNAMODB_JSON", JSON), ("CSV", CSV)], ids=["JSON", "CSV"])
@given(st.data(), st.sampled_from(["NONE", "GZIP"]), st.booleans())
def test_every_bookmark_leads_to_the_same_later_rows(kind, lines, data, compression, has_mark):
    line = st.tuples(st.sampled_from(lines[:2]) | st.sampled_from(lines), st.sampled_from([b"\n", b"\r\n", b"\r"]))
    content = codecs.BOM_UTF8 * has_mark + b"".join(map(b"".join, data.draw(st.lists(line, max_size=8))))
    options = ReadOptions(format=kind, compression=compression)
    whole = rest_of(reader_of(content, options))
    assert [row for _, row, _ in whole] == list(filter(None, read_rows(io.BytesIO(content), ReadOptions(format=kind))))
    for index, row, bookmark in whole:
        assert row.malformed or bookmark.rows == index + 1
        if bookmark is not None:
            reader = reader_of(content, options)
            list(reader.skip_to(bookmark))
            assert rest_of(reader) == whole[bookmark.rows :]


@pytest.mark.parametrize(("kind", "content"), [("CSV", "id\n1\n".encode("utf-16")), ("ION", b'{Item:{id:"1"}}\n')])
def test_a_file_whose_bytes_are_not_counted_has_no_bookmarks(kind, content):
    ((_, row, bookmark),) = rest_of(reader_of(content, ReadOptions(format=kind)))
    assert (row.item, bookmark) == ({"id": {"S": "1"}}, None)
