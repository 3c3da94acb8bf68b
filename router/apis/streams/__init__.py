"""The operations of DynamoDB Streams, one per file."""

from trizone.api.shapes.model import shapes
from trizone.router.apis.discovery import specs_in
from trizone.router.core.api import Api
from trizone.router.core.json_protocol import JsonProtocol

_TARGET = "DynamoDBStreams_20120810"
STREAMS = Api("dynamodb", JsonProtocol(_TARGET), shapes(_TARGET), specs_in(__name__))
