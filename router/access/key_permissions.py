"""The permissions on the KMS key that a request chooses for a table. Source: DynamoDB's guide to encryption.

A request may name a key by an alias, which only the key service can resolve. So `on_key` yields a placeholder, and the
guard replaces it by the result of its `look_up`. A Deny always refuses the request. A missing Allow causes a warning
for `Need.EXPECTED`, and nothing for `Need.OPTIONAL`.
"""

from collections.abc import Iterator, Mapping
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
from trizone.router.access.permissions import given
from trizone.router.core.access_request import AccessRequest, Need
from trizone.router.core.context import RequestContext


def on_key(members: Mapping[str, Any] | None, arns: Arns) -> Iterator[AccessRequest]:
    """Yield the use of the key that a request chooses. It needs no Allow, which on AWS the key's policy may give."""
    if arn := named_key(members or {}, arns.region, arns.account_id):
        details = given({"kms:viaservice": f"dynamodb.{arns.region}.amazonaws.com", "aws:viaawsservice": "true"})
        use = AccessRequest(KMS_ACTIONS[0], arn, details=details, need=Need.OPTIONAL, region=arns.region)
        yield use._replace(is_known=False, look_up=partial(_key_uses, use))


async def _key_uses(use: AccessRequest, context: RequestContext) -> list[AccessRequest]:
    """Return each action under the given name and under the key's own ARN, so that no alias gets past a Deny."""
    spellings = use, use._replace(resource=await _key_arn(use, context), need=Need.EXPECTED)
    return [each._replace(action=action) for each in spellings for action in KMS_ACTIONS]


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
