"""The decoder gives the same lines and errors, wherever a file's pieces end."""

import io
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from trizone.cluster.runtime import text_decoding
from trizone.cluster.runtime.text_decoding import EncodingError, decode_text, decoded_pieces, split_lines

TEXTS = st.text("a\r\nö会😀\u2028", max_size=20)
SIZES = st.integers(1, 9)


@given(TEXTS, SIZES, SIZES, st.sampled_from(["utf-8", "utf-8-sig", "utf-16"]))
def test_lines_are_those_of_a_text_file(text, piece_bytes, length_max, encoding):
    with patch.object(text_decoding, "PIECE_BYTES", piece_bytes):
        lines = list(split_lines(decoded_pieces(io.BytesIO(text.encode(encoding))), length_max))
    file = io.StringIO(text, newline="")
    assert lines == list(iter(lambda: file.readline(length_max), ""))


@given(TEXTS, SIZES, st.sampled_from([("utf-8", b"\x96a\n"), ("utf-8-sig", b"\xc3"), ("utf-16", b"\xdc\xdca\0")]))
def test_the_lines_before_invalid_bytes_come_before_their_error(text, piece_bytes, damage):
    encoding, invalid = damage
    lines = []
    with patch.object(text_decoding, "PIECE_BYTES", piece_bytes), pytest.raises(EncodingError) as raised:
        lines.extend(split_lines(decoded_pieces(io.BytesIO(text.encode(encoding) + invalid)), 100))
    assert lines == [line for line in io.StringIO(text, newline="") if line.endswith(("\r", "\n"))]
    assert raised.value.line == len(lines) + 1


def test_an_error_names_the_line_and_the_remedy():
    with pytest.raises(EncodingError, match=r"^line 2 is not UTF-8; save the file as UTF-8$"):
        decode_text("a\r\n会員".encode("shift_jis"))


def test_an_encoding_has_pythons_meaning_and_not_the_webs():
    assert list(decoded_pieces(io.BytesIO(b"abc\x80"), "latin1")) == ["abc\x80"]
