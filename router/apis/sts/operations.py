"""GetCallerIdentity, from which Terraform's provider takes the account for the ARNs and ids that it builds."""

from typing import Any, Final

from trizone.api.http.messages import HttpRequest
from trizone.api.shapes.validation import OperationShape, compile_service
from trizone.router.core.api import Api, OperationSpec, deferred
from trizone.router.core.context import RequestContext
from trizone.router.core.query_protocol import QueryProtocol

_SERVICE: Final = {"operations": {"GetCallerIdentity": ""}, "shapes": {}}


class StsProtocol(QueryProtocol):
    """An `ApiProtocol` whose only operation has no members."""

    version = "2011-06-15"
    namespace = "https://sts.amazonaws.com/doc/2011-06-15/"
    unknown_action = (  # the code is that of the services which Trizone lacks
        "UnknownOperationException",
        "This request is for the AWS service sts, of which Trizone has only GetCallerIdentity. "
        "Give that client another endpoint, or set AWS_ENDPOINT_URL_DYNAMODB in place of AWS_ENDPOINT_URL.",
    )

    def decode(self, _request: HttpRequest, _shape: OperationShape) -> dict[str, Any]:
        return {}


async def _get_caller_identity(_body: dict[str, Any], context: RequestContext) -> dict[str, Any]:
    """Describe the user who signed the request. Without a verified signature, the caller is the account's root."""
    account_id = context.account_id
    if context.caller is None or (user := context.caller.account) is None:
        return {"UserId": account_id, "Account": account_id, "Arn": f"arn:aws:iam::{account_id}:root"}
    return {"UserId": user.name, "Account": account_id, "Arn": user.arn}


# According to the API reference, the operation needs no permission, and no policy can deny it.
_SPEC: Final = OperationSpec(deferred(_get_caller_identity), lambda *_: iter(()))
STS = Api("sts", StsProtocol(), compile_service(_SERVICE, "sts:"), {"GetCallerIdentity": _SPEC})
