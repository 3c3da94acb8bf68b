"""What a throttled client sees: the exception, its text and its reason, for each cause and billing mode.

The texts are those of recorded DynamoDB responses. docs/developing/fidelity.md lists the cases without a recording.
"""

from typing import Any, Final, Literal, get_args

import msgspec

from trizone.dynamo.errors import ApiError
from trizone.dynamo.reasons import Reason

type Direction = Literal["Read", "Write"]
type Cause = Literal["ProvisionedThroughput", "KeyRangeThroughput", "AccountLimit", "MaxOnDemandThroughput"]
DIRECTIONS: Final[tuple[Direction, ...]] = get_args(Direction.__value__)
CAUSES: Final[tuple[Cause, ...]] = get_args(Cause.__value__)

PROVISIONED_EXCEEDED: Final = "ProvisionedThroughputExceededException"
THROTTLING: Final = "ThrottlingException"

_PROVISIONED: Final = (
    "The level of configured provisioned throughput for the table was exceeded. "
    "Consider increasing your provisioning level with the UpdateTable API."
)
_PROVISIONED_INDEX: Final = (
    "The level of configured provisioned throughput for one or more global secondary indexes of the table was "
    "exceeded. Consider increasing your provisioning level for the under-provisioned global secondary indexes with "
    "the UpdateTable API"
)
_SCALING: Final = (
    "Throughput exceeds the current capacity of your table or index. DynamoDB is automatically scaling your table or "
    "index so please try again shortly. If exceptions persist, check if you have a hot key: "
    "https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/bp-partition-key-design.html"
)
_SCALING_INDEX: Final = (
    "Throughput exceeds the current capacity for one or more global secondary indexes. "
    "DynamoDB is automatically scaling your index so please try again shortly."
)
_MAXIMUM: Final = "Throughput exceeds the maximum OnDemandThroughput configured on table or index"
_ACCOUNT: Final = (
    "Throughput exceeds the current throughput limit for your account. "
    "To request a limit increase, contact AWS Support at https://aws.amazon.com/support"
)


class Throttle(msgspec.Struct, frozen=True):
    """An exhausted limit of the table named `table`, or of its global index named `index`."""

    table: str
    direction: Direction
    cause: Cause
    on_demand: bool
    index: str = ""

    @property
    def reason(self) -> str:
        """The value of `reason` in `ThrottlingReasons`."""
        return f"{'Index' if self.index else 'Table'}{self.direction}{self.cause}Exceeded"


# Every possible reason, mapped to whether it names an index, its direction and its cause.
REASONS: Final = {
    Throttle("", direction, cause, False, index).reason: (bool(index), direction, cause)
    for index in ("", "index")
    for direction in DIRECTIONS
    for cause in CAUSES
}


def parse_reason(reason: str) -> tuple[bool, Direction, Cause]:
    """Whether a reason names an index, its direction and its cause. Raises ValueError."""
    if reason not in REASONS:
        raise ValueError(f"{reason!r} is not a throttling reason. Choose one of: {', '.join(REASONS)}.")
    return REASONS[reason]


class ThrottledError(ApiError):
    """The response to a throttled request. SDKs retry both of its types."""

    def __init__(self, throttle: Throttle) -> None:
        # Back pressure: a write to the table is refused because a global index lacks capacity. `reason` is Trizone's
        # own code for the error, not the one in DynamoDB's ThrottlingReasons.
        is_back_pressure = bool(throttle.index) and throttle.direction == "Write"
        reason = Reason.INDEX_THROTTLED if is_back_pressure else None
        reason = Reason.ACCOUNT_THROTTLED if throttle.cause == "AccountLimit" else reason
        super().__init__(*_type_and_text(throttle, is_back_pressure), reason=reason)
        self.throttle = throttle

    def reasons_member(self, table_arn: str) -> dict[str, Any]:
        """The body's member with the reason. DynamoDB omits it for reads of a hot on-demand partition."""
        throttle = self.throttle
        if throttle.cause == "KeyRangeThroughput" and throttle.on_demand and throttle.direction == "Read":
            return {}
        resource = f"{table_arn}/index/{throttle.index}" if throttle.index else table_arn
        name = "throttlingReasons" if self.type == THROTTLING else "ThrottlingReasons"
        return {name: [{"reason": throttle.reason, "resource": resource}]}


def _type_and_text(throttle: Throttle, is_back_pressure: bool) -> tuple[str, str]:
    if throttle.cause == "AccountLimit":
        return THROTTLING, _ACCOUNT  # boto3's default mode would not retry RequestLimitExceeded
    if throttle.cause == "MaxOnDemandThroughput":
        return THROTTLING, _MAXIMUM
    if throttle.cause == "KeyRangeThroughput" and throttle.on_demand:
        return THROTTLING, _SCALING_INDEX if is_back_pressure else _SCALING
    return PROVISIONED_EXCEEDED, _PROVISIONED_INDEX if is_back_pressure else _PROVISIONED


def control_plane_throttled() -> ApiError:
    """`ThrottlingException` for too many calls that describe or change tables."""
    return ApiError(THROTTLING, "The rate of control plane requests made by this account is too high")
