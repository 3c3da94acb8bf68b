"""How Application Auto Scaling's responses differ from DynamoDB's on the wire."""

from typing import Final

import orjson

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpResponse
from trizone.api.shapes.validation import OperationShape
from trizone.dynamo.errors import ApiError
from trizone.router.core.json_protocol import JsonProtocol

CONTENT_TYPE: Final = b"application/x-amz-json-1.1"


class ResourceError(ApiError):
    """An error of the tag operations, which names the target's ARN in a member of its own."""

    def __init__(self, kind: str, message: str, arn: str) -> None:
        super().__init__(kind, message)
        self.arn = arn


class ScalingProtocol(JsonProtocol):
    """JSON 1.1: an error's type has no namespace, and every `Message` has a capital."""

    def encode(self, result: bytes, _shape: OperationShape, request_id: str) -> HttpResponse:
        return HttpResponse(200, result, request_id, CONTENT_TYPE)

    @staticmethod
    def encode_error(error: ApiError, request_id: str, arns: Arns) -> HttpResponse:  # noqa: ARG004
        body = {"__type": error.type, "Message": error.message}
        if isinstance(error, ResourceError):
            body["ResourceName"] = error.arn
        return HttpResponse(error.status, orjson.dumps(body), request_id, CONTENT_TYPE)
