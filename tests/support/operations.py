"""The router's operations by name."""

from trizone.api.arns import Arns
from trizone.router.apis.registry import APIS
from trizone.router.core.api import operations_by_name

OPERATIONS = operations_by_name(APIS)
BUILT = sorted(name for name, each in OPERATIONS.items() if not each.api.prefix)
"""Those of DynamoDB and its streams."""
TARGETS = sorted(
    f"{api.protocol.target_prefix}.{name}".encode() for api in APIS if not api.prefix for name in api.shapes
)
"""Their X-Amz-Target, also of those that are not built."""


def asks_of(operation, body, region):
    return OPERATIONS[operation].permissions(body, Arns(region, "000000000000"))
