"""An error keeps its reason on the way between services, whatever its message says."""

import pytest

from trizone.cluster.failures import error_of, failure_of, may_end_any_call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, corrupt, internal, may_repeat, not_upgraded, reply_trimmed
from trizone.dynamo.reasons import Reason, reason_of

RELEASED = [
    (Reason.CORRUPT, "The data is damaged on every replica; the log of the storage nodes says what can be done"),
    (Reason.REPLY_TRIMMED, "The operation was done before, and its answer is not kept any longer: look at the item"),
    (Reason.MAY_REPEAT, "Late. The outcome is unknown: the write may have been applied. A retry may apply it twice."),
    (Reason.NOT_UPGRADED, "This operation is available once all processes of the cluster have been upgraded"),
]
"""The messages of release 0.3.0."""
ERRORS = {error.reason: error for error in (corrupt(), reply_trimmed(), may_repeat("Late"), not_upgraded())}


@pytest.mark.parametrize("reason", Reason)
def test_a_reason_survives_any_message(reason):
    sent = failure_of(ApiError("InternalServerError", "Reworded.", reason=reason)).SerializeToString()
    failure = storage_pb2.Failure.FromString(sent)
    assert (error_of(failure).reason, may_end_any_call(failure)) == (
        reason,
        reason in (Reason.CORRUPT, Reason.REFILLING),
    )


@pytest.mark.parametrize(("reason", "message"), RELEASED)
def test_the_message_of_a_released_peer_gives_the_reason(reason, message):
    assert error_of(storage_pb2.Failure(type=ERRORS[reason].type, message=message)).reason is reason


@pytest.mark.parametrize(("reason", "message"), RELEASED)
def test_a_released_peer_still_gets_the_message_that_it_recognises(reason, message):
    assert ERRORS[reason].message == message


@pytest.mark.parametrize("message", [message for _, message in RELEASED])
def test_a_message_that_quotes_a_users_text_has_no_reason(message):
    assert reason_of("", "ValidationException", f"Invalid attribute name: {message}") is None


def test_an_unknown_code_and_an_ordinary_error_have_no_reason():
    assert reason_of("from-a-newer-version", "InternalServerError", RELEASED[0][1]) is None
    assert error_of(failure_of(internal())).reason is None
