"""The forms that AWS's clients for Go need, by the source of aws/aws-dax-go and aws/aws-dax-go-v2."""

import pytest

from tests.support.fakes.dax import call, decoded
from trizone.cache.wire.calls import MAGIC, Calls
from trizone.cache.wire.cbor import write
from trizone.cache.wire.keys import read_key, wire_key
from trizone.cache.wire.requests import Decoder
from trizone.cache.wire.results import LAST_KEY, Encoder, failure
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo.errors import ApiError

SORTED = (("p", "S"), ("c", "N"))


def test_the_last_key_of_an_index_is_a_map_of_indefinite_length():
    response = {"Count": 0, "ScannedCount": 1, "LastEvaluatedKey": {"p": {"S": "a"}, "c": {"N": "7"}}}
    assert at_once(Encoder().page(SORTED, response, (), of_index=True))[LAST_KEY].hex() == "bf61706161616307ff"


@pytest.mark.parametrize(
    ("number", "header", "groups"),
    [
        ("100", 0xC3, [112, 2]),
        ("20", 0xC2, [212, 1]),
        ("1700000000", 0xCA, [182, 12, 12, 12, 0]),
        ("-100", 0x3C, [911, 1021]),
        ("0.05", 0xBF, [512, 0]),
        ("1" + "0" * 38, 0xE7, [112, 0]),  # the client for Python refuses more than 38 digits
    ],
)
def test_a_whole_sort_key_keeps_its_zeros(number, header, groups):
    bits, key = "".join(f"{group:010b}" for group in groups), {"p": {"S": "a"}, "c": {"N": number}}
    data = wire_key(SORTED, key)
    assert data == b"\x61a" + bytes(
        [header, *(int(bits[at : at + 8].ljust(8, "0"), 2) for at in range(0, len(bits), 8))]
    )
    assert read_key(SORTED, data) == key


@pytest.mark.parametrize(
    ("name", "code"),
    [("TransactionConflict", 57), ("TransactionInProgress", 59), ("IdempotentParameterMismatch", 60)],
)
def test_an_error_has_the_code_from_which_the_client_takes_its_type(name, code):
    assert decoded(failure(ApiError(f"{name}Exception", "text")))[0] == [4, 37, 38, 39, code]


@pytest.mark.parametrize(
    ("header", "number", "select"),
    [
        ({"UserAgent": "DaxGoV2Client-1.0.3"}, 1, None),
        ({"UserAgent": "DaxGoV2Client-1.0.3"}, 3, "COUNT"),
        ({"UserAgent": "DaxGoClient-1.2.14"}, 1, "ALL_ATTRIBUTES"),
        (None, 1, "ALL_ATTRIBUTES"),
    ],
)
def test_the_select_that_version_2_adds_is_dropped(header, number, select):
    calls = Calls()
    calls.feed(write(MAGIC, 0, "0", header, 0) + call("Scan", b"table", {15: number}))
    assert at_once(Decoder().options(calls.take().arguments[-1]))[0].get("Select") == select
