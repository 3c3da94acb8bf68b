"""The APIs that routers serve. A new one is added here, and nowhere else outside its folder."""

from trizone.router.apis.cloudformation.operations import CLOUDFORMATION
from trizone.router.apis.dynamodb import DYNAMODB
from trizone.router.apis.lambda_.operations import LAMBDA
from trizone.router.apis.scaling.operations import SCALING
from trizone.router.apis.streams import STREAMS
from trizone.router.apis.sts.operations import STS

APIS = (DYNAMODB, STREAMS, SCALING, LAMBDA, CLOUDFORMATION, STS)
