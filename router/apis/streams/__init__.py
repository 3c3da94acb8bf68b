"""The operations of DynamoDB Streams, one per file."""

from __future__ import annotations

from trizone.router.api import Api
from trizone.router.apis.discovery import specs_in
from trizone.router.json_protocol import JsonProtocol
from trizone.router.shapes.model import shapes

_TARGET = "DynamoDBStreams_20120810"
STREAMS = Api("dynamodb", JsonProtocol(_TARGET), shapes(_TARGET), specs_in(__name__))
