"""The choice of a response's content coding, and the decompression of requests."""

import gzip
import zlib

import pytest

from tests.support.fakes.router_http import Client, post
from trizone.api.http import content_coding
from trizone.api.http.content_coding import accepted_coding, decompress


@pytest.mark.parametrize(
    ("header", "coding"),
    [
        (b"br, deflate, gzip", b"deflate"),
        (b"identity, gzip, deflate", b"gzip"),
        (b"DEFLATE", b"deflate"),
        (b"gzip;q=0.2, deflate ; q=0.9", b"deflate"),
        (b"deflate; q = 0.5", b"deflate"),
        (b"gzip;q =0, *;Q= 1", b"deflate"),
        (b"*", b"gzip"),
        (b"gzip;q=0, *", b"deflate"),
        (b"gzip;q=0.5, identity", None),
        (b"gzip;q=0", None),
        (b"gzip;q=nan", None),
        (b"br", None),
        (b"", None),
    ],
)
def test_the_coding_with_the_highest_weight_wins(header, coding):
    assert accepted_coding(header) == coding


@pytest.mark.parametrize(("first", "second", "coding"), [("identity", "gzip", None), ("gzip", "identity", "gzip")])
def test_only_the_first_of_two_headers_counts(first, second, coding):
    client = Client()
    client.send(post(b"x" * 5_000, Accept_Encoding=first, accept_encoding=second))
    assert client.answer.headers.get("content-encoding") == coding
    assert client.received[0].headers[b"accept-encoding"] == f"{first},{second}".encode()


@pytest.mark.parametrize("step_bytes", [1, 7, 31, 1 << 20])
def test_decompression_does_not_depend_on_where_its_steps_end(monkeypatch, step_bytes):
    monkeypatch.setattr(content_coding, "SLICE_BYTES", step_bytes)
    text = b"a" * 200 + b"the end"
    one = gzip.compress(text)
    assert decompress(one + gzip.compress(b"") + one, b"gzip", 2 * len(text)) == 2 * text
    assert decompress(zlib.compress(one), b"gzip, deflate", len(text)) == text
    assert decompress(one, b"gzip", 100) == text[:101]
    invalid = [one + b"x", one + b"junk", one * 17, *(one[:end] for end in range(len(one)))]
    assert {decompress(each, b"gzip", 10_000) for each in invalid} == {None}
