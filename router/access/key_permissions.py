"""The permissions on the KMS key that a request chooses. Source: DynamoDB's guide to encryption.

A request may name a key by an alias, which only the key service can resolve. So `on_key` yields a placeholder, and the
guard replaces it by the result of its `look_up`.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from typing import Any

from trizone.api.arns import Arns
from trizone.api.tables.encryption import named_key
from trizone.cluster.encryption.key_ring import key_service_of
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.encryption.key_states import aws_managed_key
from trizone.cluster.settings import SettingsError
from trizone.dynamo.access.condition_keys import KMS_ACTIONS
from trizone.dynamo.errors import unavailable
from trizone.router.core.access_request import AccessRequest, Need, given
from trizone.router.core.context import RequestContext


def on_key(members: Mapping[str, Any] | None, arns: Arns) -> Iterator[AccessRequest]:
    """Yield the use of the key that a request chooses for a table."""
    if arn := named_key(members or {}, arns.region, arns.account_id):
        yield _use(arn, KMS_ACTIONS, "dynamodb", arns.region)


def on_bucket_key(members: Mapping[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """Yield the use of the key with which S3 is to encrypt."""
    if key := members.get("S3SseKmsKeyId"):
        arn = named_key({"KMSMasterKeyId": key}, arns.region, arns.account_id)
        yield _use(arn, ("kms:GenerateDataKey",), "s3", arns.region)


def _use(arn: str, actions: Sequence[str], service: str, region: str) -> AccessRequest:
    """Return the placeholder for a key's actions. A key that AWS manages needs no Allow: its own policy has one."""
    details = given({"kms:viaservice": f"{service}.{region}.amazonaws.com", "aws:viaawsservice": "true"})
    is_managed = arn == aws_managed_key(arn) or ":alias/aws/" in arn
    use = AccessRequest(
        actions[0], arn, details=details, need=Need.OPTIONAL if is_managed else Need.REQUIRED, region=region
    )
    return use._replace(is_known=False, look_up=partial(_key_uses, use, actions))


async def _key_uses(use: AccessRequest, actions: Sequence[str], context: RequestContext) -> list[AccessRequest]:
    """Return each action under the given name and under the key's own ARN, so that no alias gets past a Deny."""
    spellings = use._replace(need=Need.OPTIONAL), use._replace(resource=await _key_arn(use, context))
    return [each._replace(action=action) for each in spellings for action in actions]


async def _key_arn(use: AccessRequest, context: RequestContext) -> str:
    """Ask the key service for the key's ARN. A key that it refuses keeps its name. Raises ApiError."""
    try:
        if not (service := key_service_of(context.settings, context.clock, context.random)):
            return use.resource
        async with aclosing(service):
            arn = await service.describe("" if use.resource == aws_managed_key(use.resource) else use.resource)
    except KeyRefusedError:
        return use.resource
    except (KeyUnreachableError, SettingsError) as error:
        raise unavailable(f"The permissions on the key cannot be checked: {error}") from None
    # A KMS server returns the real ARN. For a local key file, it is built from this region and account.
    if context.settings.kms_endpoint:
        return arn
    return f"arn:aws:kms:{use.region}:{context.account_id}:{arn.rpartition(':')[2]}"  # a key file takes any of both
