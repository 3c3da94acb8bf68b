"""Sizes read as in DynamoDB's documentation."""

import pytest

from trizone.console.model.cells import UNKNOWN, size_or_unknown


@pytest.mark.parametrize(
    ("size", "text"), [(None, UNKNOWN), (0, "0 bytes"), (409_600, "400 KB"), (10**10, "9.31 GB"), (10 << 30, "10 GB")]
)
def test_a_kilobyte_has_1024_bytes(size, text):
    assert size_or_unknown(size) == text
