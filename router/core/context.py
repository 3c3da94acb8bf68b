"""Defines the context that the gateway gives an operation together with the request's body.

The context also derives *operation ids*, by which a partition recognises a write that is sent again. And it runs
*steps*: long computations, written as generators, that a large request interrupts so that others are served.
"""

from functools import partial
from hashlib import blake2b
from struct import Struct
from typing import TYPE_CHECKING, Any, NoReturn
from uuid import UUID

import msgspec

from trizone.cluster.archive.keys import Unlock
from trizone.cluster.objects.storage import ObjectStorage
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.runtime.step_runner import StepRunner
from trizone.cluster.runtime.steps import Steps, at_once
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID, RouterSettings
from trizone.router.core.plan import Plan, UnfinishedPlan

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from trizone.cluster.requests.executor import CallRunner
    from trizone.cluster.runtime.tasks import Tasks
    from trizone.dynamo.table import Table
    from trizone.router.core.catalog import RouterCatalog
    from trizone.router.core.principal import Principal

_new_hash = blake2b(digest_size=8).copy  # faster than the constructor
_pack_length = Struct(">I").pack


def _without_gateway(*_: object) -> NoReturn:
    raise AssertionError("only a gateway's context can run other operations")


class RequestContext(msgspec.Struct, kw_only=True):
    """One request, and the parts of the router that carry it out."""

    request_id: str = ""
    operation: str = ""
    account: str = ""
    """The request's access key, if it has one."""
    invocation_id: str = ""
    """The SDK's header `amz-sdk-invocation-id`, which is the same in all attempts at a request."""
    body_crc: int = 0
    """The CRC-32 of the body. It is 0 without an invocation id, because only operation ids need it."""
    catalog: RouterCatalog
    executor: CallRunner
    clock: Clock
    random: RandomSource
    region: str = "us-east-1"
    account_id: str = DEFAULT_ACCOUNT_ID
    """The account in every ARN: a cluster has one."""
    host: str = ""
    """The Host header."""
    settings: RouterSettings
    storage: ObjectStorage
    unlock: Unlock
    """Returns the cipher for a table's wrapped keys, to read its encrypted backups."""
    check_in_replica: Callable[[str, dict[str, Any], Principal | None, Table | None], None] = _without_gateway
    """Authorizes an operation on a global table's replica in another region."""
    caller: Principal | None = None
    invoke: Callable[[str, dict[str, Any], Principal | None, str, bool], Awaitable[bytes]] = _without_gateway
    """Runs another operation for the same `caller`: see `Gateway.invoke`."""
    background: Tasks
    """The owner of work that outlasts a request."""
    steps: StepRunner
    ignores_index_builds: bool = False
    """Whether the request has the header that allows deleting a table whose new index is being built."""
    is_large: bool = False
    """Whether the body is so large that other requests are served between the steps of its planning."""
    # Empty for a client's own request. A CloudFormation stack sets it, so that it touches only its own resources.
    fixed_id: str = ""
    """The TableId or mapping UUID that the request creates or concerns. A table with another one counts as missing."""
    is_rollback: bool = False
    """Whether a stack is putting back what was stored before, to which the rules for new policies do not apply."""
    held_s: float = 0.0
    """How long the answer was held back on purpose, which does not make the request slow."""
    # Separate calls of an SDK can have the same invocation id and body, and so the same operation id. The tag lets a
    # partition tell such a new call from a retry, which it must not apply again.
    tag: int = 0
    """Not 0 for an SDK's first attempt at a write. It differs between requests, even if their invocation ids do not."""
    is_retry: bool = False
    """Whether the SDK has given this attempt at a write another number than 1."""
    _once: bytes = b""  # the cached result of `_source`

    def plan_in_steps(self, steps: Steps[Plan]) -> Plan:
        """Return the plan that the steps make, or for a large request one that runs them later. Raises ApiError."""
        return UnfinishedPlan(partial(self.steps.run, steps), self.executor) if self.is_large else at_once(steps)

    async def compute[Result](self, steps: Steps[Result]) -> Result:
        """Return the steps' result. Only a large request pauses between them."""
        return await self.steps.run(steps) if self.is_large else at_once(steps)

    def new_id(self) -> str:
        """Return the UUID of a new table or mapping."""
        return self.fixed_id or str(UUID(bytes=self.random.bytes(16), version=4))

    def operation_id(self, index: int = 0) -> int:
        """Return the id by which a partition deduplicates a retried write; never 0. `index` numbers batch members.

        An SDK retry has the same invocation id and body, so it gets the same operation id on any router. Without an
        invocation id, it is derived from the unique request id.
        """
        if not self._once:
            self._once = self._source()
        hashed = _new_hash()
        hashed.update(self._once + index.to_bytes(4, "big"))
        return int.from_bytes(hashed.digest(), "big") or 1

    def without_invocation_id(self) -> RequestContext:
        """Return a copy whose writes share no operation id with the SDK's other attempts."""
        return msgspec.structs.replace(self, invocation_id="", tag=0, is_retry=False, _once=b"")

    def with_invocation_id(self, invocation_id: str) -> RequestContext:
        """Return a copy whose operation ids derive from this invocation id."""
        return msgspec.structs.replace(self, invocation_id=invocation_id, _once=b"")

    def _source(self) -> bytes:
        """Return the bytes that identify the request, from which its operation ids are hashed."""
        if not self.invocation_id:
            return self.request_id.encode()
        account, invocation, name, crc = self.account, self.invocation_id, self.operation, str(self.body_crc)
        # Each part follows its length. A loop over the parts takes half as long again, for every write.
        return b"".join((
            _pack_length(len(account)), account.encode(),
            _pack_length(len(invocation)), invocation.encode(),
            _pack_length(len(name)), name.encode(),
            _pack_length(len(crc)), crc.encode(),
        ))  # fmt: skip
