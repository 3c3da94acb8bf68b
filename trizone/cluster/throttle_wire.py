"""A throttle as a storage node reports it to a router."""

from __future__ import annotations

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.throttling import Throttle, ThrottledError

_decoder = msgspec.json.Decoder(Throttle)


def failure_of(throttle: Throttle) -> storage_pb2.Failure:
    """The result of a throttled request, or of one of its writes."""
    error = ThrottledError(throttle)
    return storage_pb2.Failure(type=error.type, message=error.message, throttle=msgspec.json.encode(throttle))


def error_of(failure: storage_pb2.Failure) -> ThrottledError:
    """The client's error for a failure whose `throttle` is set."""
    return ThrottledError(_decoder.decode(failure.throttle))
