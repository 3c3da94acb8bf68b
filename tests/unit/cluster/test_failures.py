"""An error keeps its reason on the way between services, whatever its message says."""

import pytest

from trizone.cluster.failures import error_of, failure_of, may_end_any_call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, internal
from trizone.dynamo.reasons import Reason, reason_of


@pytest.mark.parametrize("reason", Reason)
def test_a_reason_survives_any_message(reason):
    sent = failure_of(ApiError("InternalServerError", "Reworded.", reason=reason)).SerializeToString()
    failure = storage_pb2.Failure.FromString(sent)
    assert (error_of(failure).reason, may_end_any_call(failure)) == (
        reason,
        reason in (Reason.CORRUPT, Reason.REFILLING),
    )


def test_an_unknown_code_and_an_ordinary_error_have_no_reason():
    assert reason_of("from-a-newer-version") is None
    assert error_of(failure_of(internal())).reason is None
