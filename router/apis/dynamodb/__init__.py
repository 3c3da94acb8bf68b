"""The operations of DynamoDB, one per file. Those without a file get `UnknownOperationException`."""

from __future__ import annotations

from trizone.router.api import Api
from trizone.router.apis.discovery import specs_in
from trizone.router.json_protocol import JsonProtocol
from trizone.router.shapes.model import DYNAMODB_TARGET, shapes

DYNAMODB = Api("dynamodb", JsonProtocol(DYNAMODB_TARGET), shapes(), specs_in(__name__))
