"""Finds the table that a ResourceArn names, itself or by one of its streams, for tags and resource policies.

There are two functions because DynamoDB gives different errors for the two: DDB-TABLE-071, 212 and 442 (see
docs/developing/fidelity.md).
"""

from trizone.api.tables.attachments import is_attachable, stream_label
from trizone.api.tables.table_checks import INVALID
from trizone.dynamo.errors import access_denied, resource_not_found, validation
from trizone.dynamo.table import Table
from trizone.router.core.context import RequestContext
from trizone.router.tables.table_lookup import TABLE_ARN, find_table, look_up


async def find_tagged(arn: str, context: RequestContext) -> Table:
    """The table of this ARN, for its tags. Raises ApiError."""
    region, account, name = _parts(arn)
    if region != context.region:
        raise validation(f"Invalid TableArn: Invalid ResourceArn provided as input {arn}")
    if account != context.account_id:
        raise access_denied()
    table = await look_up(name, context)
    if table is None or not is_attachable(table, arn, context.clock.wall()):
        raise resource_not_found(f"Requested resource not found: ResourceArn: {arn} not found")
    return table


async def find_governed(arn: str, context: RequestContext) -> Table:
    """The table of this ARN, for its resource policy. Raises ApiError."""
    fields = arn.split(":", 5)
    if len(fields) == 6 and fields[0] == "arn" and fields[3] != context.region:  # whatever service it names
        raise validation(f"{INVALID}Invalid resource Arn: {arn}")
    _, account, name = _parts(arn)
    if account != context.account_id:
        raise validation("This action is only supported by accounts that match the resource owner’s account.")
    table = await find_table(name, context)
    if not is_attachable(table, arn, context.clock.wall()):
        raise resource_not_found(f"Requested resource not found: Stream: {arn} not found")
    return table


def _parts(arn: str) -> tuple[str, str, str]:
    """Region, account and name. Raises `ValidationException` unless it is the ARN of a table or stream."""
    if not arn.startswith("arn:"):
        raise validation(f"{INVALID}ARNs must start with 'arn:': {arn}")
    parts = TABLE_ARN.match(arn)
    is_index = parts is not None and arn.startswith("/index/", parts.end())
    if parts is None or not (parts[0] == arn or is_index or stream_label(arn)):
        raise validation(f"{INVALID}Provided Arn is not a DynamoDB resource arn: {arn}")
    if is_index:
        raise validation(
            f"{INVALID}Invalid resource arn provided, only table or stream is accepted. Provided resource arn: {arn}"
        )
    return parts[1], parts[2], parts[3]
