"""The choice of a response's content coding."""

import pytest

from trizone.router.http.content_coding import accepted_coding


@pytest.mark.parametrize(
    ("header", "coding"),
    [
        (b"deflate, gzip, br", b"gzip"),
        (b"DEFLATE", b"deflate"),
        (b"gzip;q=0.2, deflate ; q=0.9", b"deflate"),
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
