"""An AWS API as a value: its signing name, its protocol, and the facts about each operation.

An operation's *shape* describes its input in AWS's service model. Its *planner* turns a request into a plan
(`plan.py`), which the gateway executes.

A new API is a folder in `apis/` that defines an `Api`, and one entry in `apis/registry.py`.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from typing import Any, Final, Literal, Protocol

import msgspec
import orjson

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.members import Members
from trizone.api.shapes.validation import OperationShape
from trizone.cluster.runtime.imports import LazyMapping
from trizone.cluster.runtime.steps import Steps
from trizone.cluster.security.sigv4 import SERVICE
from trizone.dynamo.errors import ApiError
from trizone.router.core.access_request import AccessRequest, Permissions
from trizone.router.core.context import RequestContext
from trizone.router.core.forms import Form
from trizone.router.core.plan import Plan, Work
from trizone.router.core.request_weight import Weight

type Planner = Callable[[dict[str, Any], RequestContext], Plan]
"""Validates a request that has its operation's shape, and returns a plan. Raises ApiError."""
type Handler = Callable[[dict[str, Any], RequestContext], Awaitable[dict[str, Any]]]
"""Carries out a request that has its operation's shape, and returns the response's members. Raises ApiError."""

_READING: Final = ("Get", "BatchGet", "TransactGet", "Query", "Scan", "Search", "Describe", "List")
_ONLY_CHECKING: Final = ("ValidateTemplate",)


def deferred(handler: Handler, *, refresh: bool = False) -> Planner:
    """Return a planner that leaves the whole request to `handler`, which runs as a task.

    An injected fault strikes before the handler's checks; a planner's own checks come before the fault. With `refresh`,
    the catalog is refreshed first, because the client's previous call may have gone to another router.
    """

    async def run(body: dict[str, Any], context: RequestContext) -> bytes:
        if refresh:
            await context.catalog.refresh()
        return orjson.dumps(await handler(body, context))

    return lambda body, context: Work(lambda: run(body, context))


class OperationSpec(msgspec.Struct, frozen=True):
    """What the router knows about an operation.

    DynamoDB limits the rate of its control `plane`. `members` lists the items that a request reads or writes, and
    `group` says how several of them fail: one by one in a batch, or together. `actions` are the IAM actions that stand
    in for an operation which is not an action itself. With a `form`, the keys of its requests can travel in groups.

    `prepare` does work in steps that would otherwise fall on authorization and planning. With it, a request counts as
    large from a much smaller size on.
    """

    plan: Planner
    permissions: Permissions
    plane: Literal["control", "data"] = "control"
    members: Members | None = None
    group: Literal["", "batch", "transaction"] = ""
    actions: tuple[str, ...] = ()
    weight: Weight = Weight()
    form: type[Form] | None = None
    prepare: Callable[[dict[str, Any]], Steps[None]] | None = None


class ApiProtocol(Protocol):
    """How an API's requests and responses look in HTTP.

    `target_prefix` starts the X-Amz-Target header, or is "" if the protocol has none. With one, finding the operation
    is a single dictionary lookup.
    """

    @property
    def target_prefix(self) -> str: ...

    def resolve(self, request: HttpRequest) -> str | None:
        """Return the operation's name, which may be unknown. None if the request is not for this API."""
        ...

    def decode(self, request: HttpRequest, shape: OperationShape) -> dict[str, Any]:
        """Return the operation's input, before validation. Raises ApiError."""
        ...

    def encode(self, result: bytes, shape: OperationShape, request_id: str) -> HttpResponse:
        """Return the response for the JSON that a plan has returned."""
        ...

    def encode_error(self, error: ApiError, request_id: str, arns: Arns) -> HttpResponse:
        """Return the response for an error."""
        ...


class Api(msgspec.Struct, frozen=True, eq=False):
    """One AWS API. `shapes` has every operation of the service model, and `specs` the implemented ones."""

    signing_name: str
    protocol: ApiProtocol
    shapes: Mapping[str, OperationShape]
    specs: Mapping[str, OperationSpec]

    @property
    def prefix(self) -> str:
        """The prefix of its operations' names in metrics and logs, because several APIs have a TagResource."""
        return "" if self.signing_name == SERVICE else f"{self.signing_name}:"

    def operation(self, name: str) -> Operation:
        """Return the operation of this name. Raises KeyError unless it is implemented."""
        spec = self.specs[name]
        may_write = not name.startswith(_READING)
        # Catalog records and the commit records of transactions carry timestamps from the router's clock.
        stores_time = may_write and (spec.plane == "control" or spec.group == "transaction")
        is_audited = may_write and spec.plane == "control" and name not in _ONLY_CHECKING
        return Operation(self, self.prefix + name, self.shapes[name], spec, may_write, stores_time, is_audited)


class Operation(msgspec.Struct, frozen=True, eq=False):
    """An implemented operation. `name` has its API's prefix."""

    api: Api
    name: str
    shape: OperationShape
    spec: OperationSpec
    may_write: bool
    stores_time: bool
    """Whether it may store the router's time. Other writes are stamped by storage nodes."""
    is_audited: bool
    """Whether it is an administrative change, which gets a line in the audit log."""

    def permissions(self, body: dict[str, Any], arns: Arns) -> Iterator[AccessRequest]:
        """Yield the permissions that a request of a valid shape needs. Raises ApiError if it is malformed."""
        return self.spec.permissions(self.name, body, arns)


def operations_by_name(apis: Iterable[Api]) -> Mapping[str, Operation]:
    """Return the implemented operations, by their names with the API's prefix."""
    return _lazily({api.prefix + name: (api, name) for api in apis for name in api.specs})


def operations_by_target(apis: Iterable[Api]) -> Mapping[bytes, Operation]:
    """Return the implemented operations that have an X-Amz-Target, by that header's value."""
    prefixes = {api: api.protocol.target_prefix for api in apis if api.protocol.target_prefix}
    return _lazily({f"{prefix}.{name}".encode(): (api, name) for api, prefix in prefixes.items() for name in api.specs})


def _lazily[Key: (str, bytes)](names: Mapping[Key, tuple[Api, str]]) -> Mapping[Key, Operation]:
    """Return a mapping that builds each operation from its API and name on first use."""
    return LazyMapping(names, lambda key: Api.operation(*names[key]))
