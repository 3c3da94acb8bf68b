"""The two operations of Kinesis Data Streams that destinations need.

Streams go by name: some servers know no ARNs, and each emulator has its own account id.
"""

import re
from base64 import b64encode
from collections.abc import Sequence
from typing import Any, Final

import msgspec

from trizone.cluster.net.aws_client import AwsClient, emulator_key
from trizone.cluster.net.http_client import HttpError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError

STREAM_ARN: Final = re.compile(r"arn:aws[a-z-]*:kinesis:([a-z0-9-]+):\d{12}:stream/[a-zA-Z0-9_.-]{1,128}")
DESCRIBE_TIMEOUT_S: Final = 3.0
PUT_TIMEOUT_S: Final = 30.0
MESSAGE_LENGTH_MAX: Final = 300

_TOO_LARGE: Final = "HTTP 413"


def stream_name(arn: str) -> str:
    """The name in a Kinesis stream's ARN."""
    return arn.rpartition("/")[2]


class KinesisError(Exception):
    """A failed request or record. `code` is the server's, or "" if it gave no valid answer."""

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


class KinesisClient:
    """Calls `kinesis_endpoint`. Its methods raise KinesisError."""

    def __init__(self, settings: RouterSettings, clock: Clock) -> None:
        key = emulator_key(
            settings.trigger_access_key_id, settings.trigger_secret_access_key, settings.region, "kinesis"
        )
        self._client = AwsClient(settings.kinesis_endpoint, key, clock)

    async def status(self, name: str) -> str:
        """The stream's StreamStatus."""
        answer = await self._call(
            "DescribeStream", {"StreamName": name, "Limit": 1}, _DescribeAnswer, DESCRIBE_TIMEOUT_S
        )
        return answer.stream_description.stream_status

    async def put_records(self, name: str, records: Sequence[tuple[str, memoryview]]) -> list[KinesisError | None]:
        """Send pairs of partition key and data. Returns the error of each."""
        entries = [{"PartitionKey": key, "Data": b64encode(data).decode()} for key, data in records]
        results = (
            await self._call("PutRecords", {"StreamName": name, "Records": entries}, _PutAnswer, PUT_TIMEOUT_S)
        ).records
        if len(results) != len(records):
            raise KinesisError(f"Kinesis gave {len(results)} results for {len(records)} records")
        return [
            KinesisError(each.error_message or "", each.error_code) if each.error_code else None for each in results
        ]

    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    async def _call[Answer](
        self, operation: str, request: dict[str, Any], shape: type[Answer], timeout_s: float
    ) -> Answer:
        try:
            return await self._client.call(f"Kinesis_20131202.{operation}", request, shape, timeout_s)
        except HttpError as error:
            raise KinesisError(str(error)) from None
        except ApiError as error:
            if error.type == NOT_AN_API_ERROR:
                text = f"{self._client.url} does not speak Kinesis's protocol; check kinesis_endpoint"
                raise KinesisError(text, f"HTTP {error.status}") from None
            code = _TOO_LARGE if error.status == 413 else error.type
            raise KinesisError(error.message or "no reason; check kinesis_endpoint", code) from None
