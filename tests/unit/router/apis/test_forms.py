"""The values in CloudFormation's forms."""

import random
import tracemalloc
from urllib.parse import quote_plus

import pytest

from trizone.dynamo.errors import ApiError
from trizone.formats.templates.document import MAX_BYTES
from trizone.router.apis.cloudformation.protocol import decoded


@pytest.mark.parametrize("seed", range(5))
def test_a_long_value_is_decoded_whole(seed):
    text = "".join(random.Random(seed).choices("a1 +%&\né€😀", k=20_000))
    assert decoded(quote_plus(text)) == text


@pytest.mark.parametrize("value", ["%ff", "%e2%82", "\xe9"])
def test_a_value_that_is_not_utf_8_is_refused(value):
    with pytest.raises(ApiError, match="not valid UTF-8"):
        decoded(value)


def test_escapes_take_little_memory():
    value = "%23" * (MAX_BYTES // 8)
    tracemalloc.start()
    try:
        decoded(value)
        assert tracemalloc.get_traced_memory()[1] < 8 * len(value)
    finally:
        tracemalloc.stop()
