"""Patches botocore so that a suite's requests to the test server need no AWS credentials.

It also keeps their idempotency tokens unique in tests that patch `uuid.uuid4`.
"""

from __future__ import annotations

import os
import uuid
from collections.abc import Callable
from copy import copy
from typing import Any, Final, TypeAlias

from trizone.testing.redirect.own_clusters import is_own_cluster
from trizone.testing.redirect.patches import Patches

SIGNING_NAME: Final = "dynamodb"
_REAL_UUID4: Final = uuid.uuid4
_Method: TypeAlias = Callable[..., Any]


def patch_identities(patches: Patches, is_off: Callable[[], bool]) -> None:
    """Patch botocore and aiobotocore alike.

    `is_off` returns whether the running test is left to moto. Such a test signs as usual, since moto reads the account
    from the signature.
    """

    def sign(original: _Method, *arguments: Any, **keywords: Any) -> Any:
        return original(*arguments, **keywords) if is_off() else _sign(original, *arguments, **keywords)

    patches.wrap("botocore.regions", "EndpointRulesetResolver._resolve_param_as_builtin", _resolve)
    for library, prefix in (("botocore", ""), ("aiobotocore", "Aio")):
        patches.wrap(f"{library}.signers", f"{prefix}RequestSigner.sign", sign)
        patches.wrap(f"{library}.client", f"{prefix}BaseClient._emit_api_params", _add_token)


def _sign(original: _Method, signer: Any, operation_name: str, request: Any, *arguments: Any, **keywords: Any) -> Any:
    """Leave a request unsigned if there are no credentials, or if fetching them would call AWS.

    A request to a `trizone.Cluster` that the test has started itself is signed as usual.
    """
    credentials = signer._credentials
    needs_aws = credentials is None or hasattr(credentials, "refresh_needed")
    if needs_aws and signer.signing_name == SIGNING_NAME and not is_own_cluster(request.url):
        from botocore import UNSIGNED

        request.context.setdefault("client_region", signer.region_name)
        request.context["auth_type"] = "none"
        signer = copy(signer)
        signer._signature_version = UNSIGNED
    return original(signer, operation_name, request, *arguments, **keywords)


def _resolve(original: _Method, resolver: Any, builtin_name: str, builtins: dict[str, Any]) -> Any:
    """Choose an endpoint without the account id, for which botocore would fetch the credentials too."""
    is_hidden = builtin_name == "AWS::Auth::AccountId" and resolver._service_model.signing_name == SIGNING_NAME
    return original(resolver, builtin_name, {} if is_hidden else builtins)


def _add_token(original: _Method, client: Any, api_params: dict[str, Any], operation_model: Any, context: Any) -> Any:
    """Give the request a random idempotency token, if it has none and the test has patched uuid4.

    botocore would make the token with uuid4, and DynamoDB would then take different transactions for repeats.
    """
    if uuid.uuid4 is not _REAL_UUID4 and operation_model.service_model.signing_name == SIGNING_NAME:
        for name in set(operation_model.idempotent_members) - api_params.keys():
            uuid.uuid4()  # the test may count the calls
            api_params = api_params | {name: os.urandom(16).hex()}
    return original(client, api_params, operation_model, context)
