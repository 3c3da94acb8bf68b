"""A check decides by types and codes, whatever the messages say."""

import asyncio
import json
from unittest.mock import Mock

import pytest
from botocore.exceptions import ParamValidationError

from trizone.dynamo.errors import transaction_canceled
from trizone.testing.check.kinds.conflict import SIGNS_OF_THE_ERROR
from trizone.testing.check.model import Exchange, Origin
from trizone.testing.check.plugin.results import failure_cause
from trizone.testing.check.recording.exchanges import note_reply


def throw(error):
    raise error


async def use_up_a_mock():
    Mock(side_effect=[])()


@pytest.mark.parametrize(
    ("fail", "cause"),
    [
        (Mock(side_effect=StopIteration).__call__, "missing-stub"),
        (lambda: asyncio.run(use_up_a_mock()), "missing-stub"),
        (lambda: object().get_remaining_time_in_millis(), "missing-stub"),
        (lambda: throw(ParamValidationError(report="no key")), "invalid-request"),
        (lambda: object().other(), ""),
        (lambda: {}["StopIteration"], ""),
        (lambda: {}["get_remaining_time_in_millis"], ""),
        (lambda: throw(RuntimeError("no ParamValidationError")), ""),
    ],
)
def test_the_type_of_an_exception_gives_its_cause(fail, cause):
    try:
        fail()
    except Exception as error:
        found = failure_cause(error)
    assert found == cause


@pytest.mark.parametrize(
    ("error", "members", "is_condition_failed"),
    [
        ("ConditionalCheckFailedException", {}, True),
        ("DuplicateItemException", {}, True),
        ("TransactionCanceledException", {"CancellationReasons": [{"Code": "None"}, {"Code": "DuplicateItem"}]}, True),
        ("TransactionCanceledException", {"CancellationReasons": [{"Code": "ConditionalCheckFailed"}]}, True),
        ("TransactionCanceledException", {"CancellationReasons": [{"Code": "TransactionConflict"}]}, False),
        ("ValidationException", {"message": "The value ConditionalCheckFailed is too long."}, False),
    ],
)
def test_the_codes_of_a_reply_say_whether_a_condition_has_failed(error, members, is_condition_failed):
    exchange = Exchange(None, Origin(), "PutItem", "t", "", "", [])
    note_reply(exchange, 400, json.dumps({"__type": f"com.amazonaws#{error}", **members}).encode(), {})
    assert exchange.is_condition_failed is is_condition_failed


def test_a_cut_off_quote_of_a_cancellation_is_recognised():
    error = transaction_canceled([{"Code": "TransactionConflict"}])
    for quote in (error.type, error.message[:30], error.message[-25:]):
        assert any(sign in quote for sign in SIGNS_OF_THE_ERROR), quote
