"""Finds and lists exports, imports and bulk puts, each of which is a job's record in the catalog."""

import re
from collections.abc import Callable
from hashlib import blake2b
from typing import Any, Final

import orjson

from trizone.api.tables.table_checks import INVALID
from trizone.cluster.catalog.jobs import JOBS, Job
from trizone.dynamo.errors import ApiError, access_denied, validation
from trizone.router.core.context import RequestContext
from trizone.router.tables.table_lookup import TABLE_ARN, own_table_name
from trizone.router.transfers.transfer import BULK_PUT, EXPORT, IMPORT, Transfer

PAGE_SIZE: Final = 10
_PAGING: Final = frozenset({"MaxResults", "PageSize", "NextToken"})
_POSITION_LENGTH: Final = 96
"""With its checksum, a token has the 112 characters that ListImports requires."""

# By kind: the message for a malformed ARN, and the error type and message for an unknown one.
_ERRORS: Final = {
    EXPORT: ("Invalid Export ARN", "ExportNotFoundException", "Export not found: {}"),
    IMPORT: ("Invalid Import ARN", "ImportNotFoundException", "Import not found: Import with arn: {} doesn't exist"),
    BULK_PUT: ("Invalid Bulk Operation ARN", "ResourceNotFoundException", "Bulk operation not found: {}"),
}


def name_in_arn(arn: str, context: RequestContext) -> str:
    """The table's name in a TableArn, which must not be a bare name. Raises ApiError."""
    if not TABLE_ARN.fullmatch(arn):
        raise validation(f"{INVALID}tableArn is not a valid ARN")
    return own_table_name(arn, context.region, context.account_id)


async def find_job(kind: str, arn: str, context: RequestContext) -> tuple[str, Job]:
    """The id and the job of this ARN. Raises ApiError."""
    invalid, error_type, missing = _ERRORS[kind]
    # The groups are the region, the account, and the table's name, which is also the job's `subject`.
    parts = re.fullmatch(rf"{TABLE_ARN.pattern}/{kind}/[^/]+", arn)
    if parts is None:
        raise validation(invalid)
    if parts[2] != context.account_id:
        raise access_denied()
    if kind == EXPORT and parts[1] not in (context.region, *context.catalog.regions):
        raise validation(invalid)
    await context.catalog.refresh()
    for job_id, job in JOBS.all(context.catalog.topology.records).items():
        if job.kind == kind and job.subject == parts[3] and job.details(Transfer).arn == arn:
            return job_id, job
    raise ApiError(error_type, missing.format(arn))


async def jobs_of(kind: str, context: RequestContext) -> list[Job]:
    """All jobs of a kind, including those that other routers have just started."""
    await context.catalog.refresh()
    return [job for job in JOBS.all(context.catalog.topology.records).values() if job.kind == kind]


def page_of(
    jobs: list[Job], body: dict[str, Any], member: str, summary: Callable[[Job], dict[str, Any]]
) -> dict[str, Any]:
    """The response of a List operation, newest first. The token is a position, so it outlives its job."""
    size, token = body.get("MaxResults") or body.get("PageSize") or PAGE_SIZE, body.get("NextToken")
    listing = orjson.dumps([member, {name: body[name] for name in sorted(body.keys() - _PAGING)}])
    if token is not None and token != _token(token[:_POSITION_LENGTH], listing):
        raise validation("Invalid Request: The NextToken is not valid")
    # A position is a job's id, which begins with its start time, in hexadecimal.
    by_token = {_token(job.details(Transfer).id.encode().hex(), listing): job for job in jobs}
    tokens = sorted((each for each in by_token if token is None or each < token), reverse=True)
    more = {"NextToken": tokens[size - 1]} if len(tokens) > size else {}
    return {member: [summary(by_token[each]) for each in tokens[:size]], **more}


def _token(position: str, listing: bytes) -> str:
    """Return a position, padded and followed by a checksum that binds it to one listing and its filter."""
    position = position.ljust(_POSITION_LENGTH, "0")
    return position + blake2b(position.encode() + listing, digest_size=8).hexdigest()
