"""Calls functions through Lambda's Invoke API, on Lambda or on an emulator.

A trigger's consumer hands each batch of stream records to its *sink*. The outcome is `Returned` for success, `Raised`
for a failure that uses up one of the batch's attempts, or `NotCalled` for one that is retried without counting.
"""

import re
from typing import Any, Final
from urllib.parse import quote

import orjson

from trizone.cluster.net.aws_client import AwsClient, emulator_key
from trizone.cluster.net.http_client import HttpAnswer, HttpError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.triggers.batches import NotCalled, Outcome, Raised, RecordBatch, Returned

CALL_TIMEOUT_S: Final = 5_400.0
"""The longest timeout that a function can have on Lambda (`Timeout` in its service model)."""
ERROR_BYTES_MAX: Final = 1 << 20
TEXT_LENGTH_MAX: Final = 500

_HEADERS: Final = {"content-type": "application/json", "x-amz-invocation-type": "RequestResponse"}
_TIMED_OUT = re.compile(rb"Task timed out after [\d.]+ seconds")
_EMPTY: Final = "lambda_endpoint answered 200 without a result, as sam local does when a function times out"


class InvokeSink:
    """The sink of one mapping. Its connections are its own, so a function that hangs holds up no other."""

    def __init__(self, settings: RouterSettings, clock: Clock) -> None:
        key = emulator_key(
            settings.trigger_access_key_id, settings.trigger_secret_access_key, settings.region, "lambda"
        )
        self._client = AwsClient(settings.lambda_endpoint, key, clock)

    async def deliver(self, batch: RecordBatch) -> Outcome:
        """Invoke the mapping's function with the batch, and return the outcome."""
        path = f"/2015-03-31/functions/{quote(batch.mapping.function_name, safe='')}/invocations"
        try:
            answer = await self._client.send("POST", path, _HEADERS, batch.event(), CALL_TIMEOUT_S)
        # A call counts as an attempt only if the server took too long, or sent too much (`past_limit`).
        except HttpError as error:
            # A proxy closes connections while its server is down, and that must not use up a batch's attempts.
            return Raised(str(error)) if error.past_limit else NotCalled(str(error))
        outcome = judge(answer)
        if isinstance(outcome, Returned) and _is_empty(answer):
            return Raised(_EMPTY, outcome.request_id)
        return outcome

    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()


def judge(answer: HttpAnswer) -> Outcome:
    """Classify the response to an Invoke request.

    Lambda marks a function's error by a header. The Runtime Interface Emulator sends just a body, as 200 or 502.
    """
    status, headers, body = answer
    request_id, members = headers.get("x-amzn-requestid", "")[:100], _members(body)
    # Without Lambda's own headers, the response may be the emulator's, so its body must be examined.
    is_plain = not headers.keys() & {"x-amz-executed-version", "x-amzn-errortype"}
    has_failed = "errorType" in members and ("errorMessage" in members or status != 200)
    if "x-amz-function-error" in headers or (
        is_plain and status in (200, 502) and (has_failed or _TIMED_OUT.match(body))
    ):
        return Raised(_text(members.get("errorType"), members.get("errorMessage") or body), request_id)
    if status in (200, 204) and not body.startswith(b"<"):  # a web server's page is no function's result
        return Returned(body, request_id)
    kind = headers.get("x-amzn-errortype", "").partition(":")[0] or members.get("__type")
    text = f"lambda_endpoint answered {status}: {_text(kind, members.get('message') or members.get('Message') or body)}"
    if status == 404 and not kind and not members:
        text += ' (the Runtime Interface Emulator has only a function named "function")'
    # A batch that is too large would be refused for ever, whereas attempts can end or bisect it.
    return Raised(text, request_id) if status == 413 else NotCalled(text.removesuffix(": "))


def _is_empty(answer: HttpAnswer) -> bool:
    """Return whether an emulator has sent a 200 without a body. Lambda itself names the version that it has run."""
    status, headers, body = answer
    return status == 200 and not body.strip() and "x-amz-executed-version" not in headers


def _members(body: bytes) -> dict[str, Any]:
    try:
        members = orjson.loads(body) if len(body) <= ERROR_BYTES_MAX else None
    except orjson.JSONDecodeError:
        return {}
    return members if isinstance(members, dict) else {}


def _text(*parts: object) -> str:
    texts = (part[:TEXT_LENGTH_MAX] for part in parts if isinstance(part, str | bytes) and part)
    return ": ".join(text.decode(errors="replace") if isinstance(text, bytes) else text for text in texts).strip()
