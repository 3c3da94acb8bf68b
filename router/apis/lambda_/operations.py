"""The API of Lambda. Its operations are imported when the first is used."""

from trizone.api.shapes.validation import compile_service
from trizone.cluster.runtime.imports import LazyMapping
from trizone.router.apis.lambda_.protocol import ROUTES, LambdaProtocol
from trizone.router.apis.lambda_.shapes import SERVICE
from trizone.router.core.api import Api, OperationSpec


def _spec(name: str) -> OperationSpec:
    from trizone.router.apis.lambda_.handlers import spec_of

    return spec_of(name)


LAMBDA = Api("lambda", LambdaProtocol(), compile_service(SERVICE, "lambda:"), LazyMapping(ROUTES, _spec))
