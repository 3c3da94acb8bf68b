"""The operations of DynamoDB, one per file. Those without a file get `UnknownOperationException`."""

from trizone.api.shapes.model import DYNAMODB_TARGET, shapes
from trizone.router.apis.discovery import specs_in
from trizone.router.core.api import Api
from trizone.router.core.json_protocol import JsonProtocol

DYNAMODB = Api("dynamodb", JsonProtocol(DYNAMODB_TARGET), shapes(), specs_in(__name__))
