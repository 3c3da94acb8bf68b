"""Loads AWS's service model of DynamoDB and its streams, and provides the validator of each operation's requests."""

from collections.abc import Mapping
from functools import cache
from importlib.resources import files
from typing import Any

import orjson

from trizone.api.shapes.validation import OperationShape, compile_service

DYNAMODB_TARGET = "DynamoDB_20120810"


@cache
def model(package: str = __package__) -> dict[str, Any]:
    """Load the package's model.json, which `tools/generate_model.py` writes."""
    content: dict[str, Any] = orjson.loads(files(package).joinpath("model.json").read_bytes())
    return content


@cache
def shapes(service: str = DYNAMODB_TARGET) -> Mapping[str, OperationShape]:
    """Return a service's request validators by operation name. `service` is the prefix of their X-Amz-Target."""
    return compile_service(model()["services"][service])
