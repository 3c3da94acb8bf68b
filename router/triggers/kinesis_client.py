"""The two operations of Kinesis Data Streams that destinations need.

Streams go by name: some servers know no ARNs, and each emulator has its own account id.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Sequence
from typing import Any, Final

import msgspec
import orjson

from trizone.cluster.net.http_client import HttpError
from trizone.cluster.runtime.clock import Clock, real_clock
from trizone.cluster.settings import RouterSettings
from trizone.router.triggers.endpoint import ServiceEndpoint

STREAM_ARN: Final = re.compile(r"arn:aws[a-z-]*:kinesis:([a-z0-9-]+):\d{12}:stream/[a-zA-Z0-9_.-]{1,128}")
DESCRIBE_S: Final = 3.0
PUT_S: Final = 30.0
MESSAGE_LENGTH_MAX: Final = 300

_TOO_LARGE: Final = "HTTP 413"


def stream_name(arn: str) -> str:
    """The name in a Kinesis stream's ARN."""
    return arn.rpartition("/")[2]


class KinesisError(Exception):
    """`code` is the server's, or "" if it gave no valid answer."""

    def __init__(self, message: str, code: str = "") -> None:
        super().__init__(f"Kinesis answered {code}: {message}"[:MESSAGE_LENGTH_MAX] if code else message)
        self.code = code

    @property
    def is_final(self) -> bool:
        """Whether the records themselves were refused."""
        return self.code in ("ValidationException", "InvalidArgumentException", _TOO_LARGE)

    @property
    def is_throttling(self) -> bool:
        """Whether the stream has too few shards at the moment."""
        return self.code == "ProvisionedThroughputExceededException"


class _Result(msgspec.Struct, rename="pascal"):
    error_code: str | None = None
    error_message: str | None = None


class _PutAnswer(msgspec.Struct, rename="pascal"):
    records: list[_Result]


class _Description(msgspec.Struct, rename="pascal"):
    stream_status: str


class _DescribeAnswer(msgspec.Struct, rename="pascal"):
    stream_description: _Description


class _ErrorAnswer(msgspec.Struct):
    type: str = msgspec.field(name="__type")
    message: str | None = None


class KinesisClient:
    """Calls `kinesis_endpoint`. Its methods raise KinesisError."""

    def __init__(self, settings: RouterSettings, clock: Clock) -> None:
        self._endpoint = ServiceEndpoint.of(settings.kinesis_endpoint, "kinesis", settings)
        self._clock = real_clock(clock)

    async def status(self, name: str) -> str:
        """The stream's StreamStatus."""
        answer = await self._call("DescribeStream", {"StreamName": name, "Limit": 1}, _DescribeAnswer, DESCRIBE_S)
        return str(answer.stream_description.stream_status)

    async def put_records(self, name: str, records: Sequence[tuple[str, memoryview]]) -> list[KinesisError | None]:
        """Send pairs of partition key and data. Returns the error of each."""
        entries = [{"PartitionKey": key, "Data": b64encode(data).decode()} for key, data in records]
        results = (await self._call("PutRecords", {"StreamName": name, "Records": entries}, _PutAnswer, PUT_S)).records
        if len(results) != len(records):
            raise KinesisError(f"Kinesis gave {len(results)} results for {len(records)} records")
        return [
            KinesisError(each.error_message or "", each.error_code) if each.error_code else None for each in results
        ]

    def close(self) -> None:
        """Close the idle connections."""
        self._endpoint.client.close()

    async def _call(self, operation: str, body: dict[str, Any], shape: type, seconds: float) -> Any:
        headers = {"content-type": "application/x-amz-json-1.1", "x-amz-target": f"Kinesis_20131202.{operation}"}
        try:
            answer = await self._endpoint.post("/", headers, orjson.dumps(body), self._clock.wall(), seconds)
        except HttpError as error:
            raise KinesisError(str(error)) from None
        try:
            if answer.status == 200:
                return msgspec.json.decode(answer.body, type=shape)
            refusal = msgspec.json.decode(answer.body, type=_ErrorAnswer)
        except (msgspec.DecodeError, UnicodeError):
            text = f"{self._endpoint.client.url} does not speak Kinesis's protocol; check kinesis_endpoint"
            raise KinesisError(text, f"HTTP {answer.status}") from None
        raise KinesisError(
            refusal.message or "no reason; check kinesis_endpoint",
            _TOO_LARGE if answer.status == 413 else refusal.type.split("#")[-1],
        )
