"""Sends the built-in workload's requests with retries, exposes every attempt, and measures pauses.

A *call* is a request with its retries, and is *abandoned* if none succeeds in time. A *pause* is how long a client
thread waits for a success.
"""

import math
import threading
import uuid
from collections.abc import Callable, Iterator
from itertools import count
from random import Random
from typing import Any, NamedTuple

import orjson

from trizone.cluster.security.sigv4 import SERVICE
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import ApiError
from trizone.scenario.checkers.history import FOREVER, ItemOperation, Kind
from trizone.scenario.checks import ScenarioCheck
from trizone.scenario.chronicle import Chronicle
from trizone.toolkit.client.dynamo_client import DynamoClient

CALL_TIMEOUT_S = 60.0
FIRST_DELAY_S = 0.02
DELAY_MAX_S = 0.25
"""The delays between retries are shorter than an SDK's, so that a measured pause is the cluster's own."""
_WRITES = ("PutItem", "UpdateItem", "TransactWriteItems")


class WorkloadAttempt(NamedTuple):
    """One request. `done` is False if it was refused, and None if it may take effect at any time or never."""

    began: float
    ended: float
    done: bool | None
    response: dict[str, Any]
    error: str = ""

    def operation(self, client: str, kind: Kind, key: str, value: int | None = None) -> ItemOperation:
        """Convert the attempt to an operation for the consistency checkers."""
        returned = FOREVER if self.done is None else self.ended
        return ItemOperation(client, key, kind, self.began, value, returned=returned, done=self.done)

    def __str__(self) -> str:
        return f"{self.began:.6f} {self.ended:.6f} {self.error or 'done'}"


class _Pause(NamedTuple):
    seconds: float
    proof: str


class WorkloadCaller(DynamoClient):
    """The client that all workload threads share. It stops retrying at `deadline`, in seconds since the run began."""

    def __init__(self, router: DynamoClient, chronicle: Chronicle) -> None:
        super().__init__(router.endpoint, router.variables)
        self.deadline = math.inf
        self.calls = self.abandoned = 0
        self._chronicle = chronicle
        self._longest: dict[str, _Pause] = {}
        self._client = threading.local()
        self._jitter = Random()
        self._lock = threading.Lock()

    def attempts(self, operation: str, request: Callable[[], dict[str, Any]]) -> Iterator[WorkloadAttempt]:
        """Send `request()` and yield each attempt, until one succeeds or the call is abandoned."""
        backoff = Backoff(FIRST_DELAY_S, DELAY_MAX_S, self._jitter)
        made = []
        for number in count(1):
            attempt = self._attempt(operation, request(), number)
            made.append(attempt)
            yield attempt
            if attempt.done or attempt.ended > min(self.deadline, made[0].began + CALL_TIMEOUT_S):
                break
            self.pause(backoff.next())
        self._count_call(operation, made)

    def read(self, operation: str, **request: Any) -> WorkloadAttempt:
        """Send a read with retries, and return only its last attempt: unlike writes, failed reads have no effect."""
        return list(self.attempts(operation, lambda: request))[-1]

    def pause_check(self, access: str, limit_s: float) -> ScenarioCheck:
        """Check that every pause of this `access`, "read" or "write", was shorter than `limit_s`."""
        name = f"{access}_pause"
        expected = f"{access}s pause under {limit_s:g} s"
        if (longest := self._longest.get(access)) is None:
            return ScenarioCheck(name, None, expected, f"it made no {access}s")
        passed = longest.seconds < limit_s
        observed = f"the longest pause was {longest.seconds:.2f} s"
        return ScenarioCheck(name, passed, expected, observed, () if passed else (longest.proof,))

    def _attempt(self, operation: str, request: dict[str, Any], number: int) -> WorkloadAttempt:
        """Send the request once, count it, and classify its outcome."""
        headers = {
            "content-type": "application/x-amz-json-1.0",
            "x-amz-target": f"DynamoDB_20120810.{operation}",
            "amz-sdk-invocation-id": str(uuid.uuid4()),
            "amz-sdk-request": f"attempt={number}",
        }
        began = self._chronicle.now()
        counted_error = ""
        try:
            response = orjson.loads(self._try(SERVICE, "POST", "/", headers, orjson.dumps(request)))
            attempt = WorkloadAttempt(began, self._chronicle.now(), True, response)
        except ApiError as error:
            is_refusal = error.status == 400 and error.type != "TransactionInProgressException"
            attempt = WorkloadAttempt(began, self._chronicle.now(), False if is_refusal else None, {}, error.type)
            # The workload's transactional reads conflict with its own writes by design, so that counts as no error.
            if (operation, error.type) != ("TransactGetItems", "TransactionCanceledException"):
                counted_error = error.type
            else:
                self._chronicle.traffic.count_intended_conflict()
        self._chronicle.traffic.count_request(attempt.ended, counted_error, is_retry=number > 1)
        return attempt

    def _count_call(self, operation: str, made: list[WorkloadAttempt]) -> None:
        """Count a finished call, and keep its attempts as evidence if its pause is the longest so far."""
        first, last = made[0], made[-1]
        self._chronicle.traffic.count_call(first.began, last.ended - first.began)
        # If this thread's previous call was abandoned, the pause that began then is still going on.
        since = getattr(self._client, "failing_since", None) or first.began
        self._client.failing_since = None if last.done else since
        access = "write" if operation in _WRITES else "read"
        seconds = last.ended - since
        with self._lock:
            self.calls += 1
            self.abandoned += not last.done
            if access not in self._longest or seconds > self._longest[access].seconds:
                summary = f"{operation} waited from {since:.2f} s to {last.ended:.2f} s; its first and last attempts:"
                first_and_last = made[:5] + made[5:][-5:]
                self._longest[access] = _Pause(seconds, "\n".join([summary, *map(str, first_and_last)]))
