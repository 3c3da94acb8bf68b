"""The client of any DynamoDB endpoint, under `trizone table copy` and `trizone table backfill`."""

from __future__ import annotations

import math
import random
import time
from collections.abc import Callable, Collection
from itertools import count
from typing import Any, Final

from trizone.client.identity import Identity
from trizone.client.router_client import THROTTLED, UNSIGNED, RouterClient
from trizone.client.target import Endpoint
from trizone.dynamo.capacity import READ_UNIT_SIZE
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.local.progress import warn

FAILURES_MAX: Final = 6
OUTAGE_S_MAX: Final = 35.0
"""From the first failure. A silent server takes the whole timeout for each attempt."""
PAUSE_S_MAX: Final = 10.0
PAGE_ITEMS_MAX: Final = 1_000
"""Some emulators do not end a page at 1 MB."""


class EndpointError(CommandError):
    """The endpoint refused a call or did not answer. `kind` is the API's name of the error."""

    def __init__(self, sentence: str, kind: str = "") -> None:
        super().__init__(sentence, code=1)
        self.kind = kind


class EndpointClient:
    """It sends only `operations`. Several threads may use it. The two kinds of advice are sentences for the user."""

    def __init__(
        self,
        endpoint: Endpoint,
        identity: Identity,
        operations: Collection[str],
        sleep: Callable[[float], None],
        *,
        signing_advice: str,
        throttling_advice: str,
    ) -> None:
        self.endpoint = endpoint
        self.failures_max = FAILURES_MAX
        self._identity, self._operations, self._sleep = identity, operations, sleep
        self._signing_advice, self._throttling_advice = signing_advice, throttling_advice
        self._client = RouterClient(endpoint, interactive=True, retries_max=0)
        self._warned: set[str] = set()

    def close(self) -> None:
        """Close its connections."""
        self._client.close()

    def call(
        self, operation: str, request: dict[str, Any], before_retry: Callable[[ApiError], None] = lambda _: None
    ) -> dict[str, Any]:
        """Throttling is retried without end, and an outage a few times, after ever longer pauses.

        `before_retry` sees each error that is retried. Raises CommandError.
        """
        assert operation in self._operations
        failures, give_up_at = 0, math.inf
        for attempt in count():
            self._client.variables = self._identity()
            try:
                return self._checked(operation, self._client.call(operation, **request))
            except ValueError:
                raise self.foreign() from None
            except ApiError as error:
                if error.type not in THROTTLED:
                    failures, give_up_at = failures + 1, min(give_up_at, time.monotonic() + OUTAGE_S_MAX)
                    is_outage = failures == self.failures_max or time.monotonic() > give_up_at
                    if error.status < 500 or error.status == 501 or is_outage:
                        sentence = f"{operation} failed at {self.endpoint}: {error.message[:500].rstrip('. ')}."
                        advice = f" {self._signing_advice}" if error.type in UNSIGNED else ""
                        raise EndpointError(sentence + advice, error.type) from None
                else:
                    give_up_at = math.inf
                    if attempt >= FAILURES_MAX and operation not in self._warned:
                        self._warned.add(operation)
                        warn(f"{self.endpoint} throttles {operation}. {self._throttling_advice}")
                began = time.monotonic()
                before_retry(error)
                give_up_at += time.monotonic() - began  # waiting for units is no outage
            self._sleep(retry_pause_s(attempt))
        raise AssertionError

    def foreign(self) -> EndpointError:
        """The error for an answer that makes no sense."""
        return EndpointError(f"The server at {self.endpoint} does not answer as DynamoDB does.", "HttpError")

    def _checked(self, operation: str, answer: dict[str, Any]) -> dict[str, Any]:
        needed = {"ListTables": ("TableNames", list), "DescribeTable": ("Table", dict), "Scan": ("Items", list)}
        if operation in needed and not isinstance(answer.get(needed[operation][0]), needed[operation][1]):
            raise self.foreign()
        return answer


def retry_pause_s(attempt: int) -> float:
    """It doubles with each attempt, and has jitter."""
    return min(PAUSE_S_MAX, 0.05 * 2.0 ** min(attempt, 10)) * random.uniform(0.6, 1)


def reported_units(answer: dict[str, Any]) -> float:
    """Of the table and its indexes. Emulators report none, or a constant."""
    return float((answer.get("ConsumedCapacity") or {}).get("CapacityUnits") or 0)


def page_units(page: dict[str, Any]) -> float:
    """Of a consistent Scan. The items' size sets a floor."""
    return max(reported_units(page), 1, math.ceil(sum(map(rough_size, page["Items"])) / READ_UNIT_SIZE))


def rough_size(item: dict[str, Any]) -> int:
    """About the bytes of an item in DynamoDB JSON, which need not be canonical."""
    return sum(len(name) + _size(each) for name, each in item.items())


def _size(value: dict[str, Any]) -> int:
    for kind, content in value.items():
        if kind == "M":
            return rough_size(content)
        if kind == "L":
            return 3 + sum(1 + _size(each) for each in content)
        if kind in ("SS", "NS", "BS"):
            return sum(_size({kind[0]: each}) for each in content)
        if kind in ("S", "N", "B"):
            return len(content.encode()) if kind == "S" else len(content) * (3 if kind == "B" else 2) // 4 + 1
    return 1
