"""The API of CloudFormation. The engine is imported with its first operation."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from trizone.cluster.runtime.imports import LazyMapping
from trizone.router.access.permissions import AccessRequest, Arns
from trizone.router.api import Api, OperationSpec, deferred
from trizone.router.apis.cloudformation import names
from trizone.router.apis.cloudformation.protocol import QueryProtocol
from trizone.router.apis.cloudformation.shapes import INPUTS, SERVICE
from trizone.router.shapes.validation import compile_service

PREFIX: Final = "cloudformation:"


def _spec(name: str) -> OperationSpec:
    from trizone.router.apis.cloudformation.handlers import handle

    return OperationSpec(deferred(partial(handle, name)), _permissions)


def _permissions(action: str, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
    """What a stack then does to tables needs the same permissions as if the caller did it."""
    name = names.stack_name(body)
    yield AccessRequest(action, names.arn(arns.region, arns.account_id, "stack", name, "*") if name else "*")
    if action == f"{PREFIX}DescribeStacks" and not name:
        yield AccessRequest(f"{PREFIX}ListStacks", "*")


CLOUDFORMATION = Api(
    "cloudformation",
    QueryProtocol(),
    compile_service(SERVICE, PREFIX),
    LazyMapping(INPUTS, _spec),
)
