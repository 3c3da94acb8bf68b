"""The service model as the router uses it: every operation of DynamoDB and its streams, with its compiled shape."""

from __future__ import annotations

from functools import cache
from importlib.resources import files
from typing import Any

import orjson

from trizone.router.scaling.names import PREFIX
from trizone.router.shapes.validation import OperationShape, compile_service


@cache
def model(file: str = "model.json") -> dict[str, Any]:
    """The content of a file that `tools/generate_model.py` writes."""
    content: dict[str, Any] = orjson.loads(files(__package__).joinpath(file).read_bytes())
    return content


@cache
def targets() -> dict[bytes, OperationShape]:
    """Every operation by the value of its `X-Amz-Target` header, such as b"DynamoDB_20120810.PutItem"."""
    return _compile(model(), "")


@cache
def scaling_targets() -> dict[bytes, OperationShape]:
    """As `targets`, for Application Auto Scaling."""
    return _compile(model("scaling_model.json"), PREFIX)


def _compile(content: dict[str, Any], name_prefix: str) -> dict[bytes, OperationShape]:
    return {
        f"{prefix}.{operation}".encode(): shape
        for prefix, service in content["services"].items()
        for operation, shape in compile_service(service, name_prefix).items()
    }
