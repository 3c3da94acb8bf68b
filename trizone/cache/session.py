"""The state of one DAX client's connection: its signature, its cached permissions, and the key schemas it knows."""

from collections.abc import Callable

from trizone.cache.ports import Backend, Signature
from trizone.cache.wire.calls import DaxCall
from trizone.cache.wire.cbor import expect
from trizone.cache.wire.keys import Schema
from trizone.cache.wire.requests import transaction_writes
from trizone.cache.wire.results import UNAUTHENTICATED, DaxError
from trizone.dynamo.errors import ApiError

_DENIED = "AccessDeniedException"


class DaxSession:
    """Authorizes a connection's calls. One signature covers them all, and the backend says how long a permit lasts."""

    def __init__(self, backend: Backend, now: Callable[[], float], address: str, *, secure: bool) -> None:
        # By table: the key schema sent on this connection while clients may still know an older one (`tables.py`).
        self.told: dict[str, Schema] = {}
        self.is_trusted = False
        """Whether the connection was ever permitted anything."""
        self.has_left = False
        """Whether the client has closed the connection."""
        self._backend, self._now, self._address, self._secure = backend, now, address, secure
        self._signature: Signature | None = None
        # By action. Within a transaction, the key starts with the transaction's operation.
        self._permitted_until: dict[str, float] = {}

    def sign(self, arguments: list[object]) -> None:
        """Store the signature of an Authorize call. That has no reply, so a bad signature fails the next call."""
        key, signature, signed, token, _ = arguments
        self._signature = Signature(
            expect(key, str), expect(signature, str), expect(signed, bytes), expect(token or "", str)
        )
        self._permitted_until.clear()

    def may(self, action: str) -> bool:
        """Whether an action is permitted without asking."""
        if not self._backend.enforces:
            return True
        return action in self._permitted_until and self._now() < self._permitted_until[action]

    async def authorize(self, call: DaxCall) -> None:
        """Raise unless the call is permitted."""
        if call.operation == "TransactWriteItems":
            for kind in sorted({action.kind for action in transaction_writes(call.arguments)}):
                await self.require(f"{kind}Item", call.operation)
        elif call.operation == "TransactGetItems":
            await self.require("GetItem", call.operation)
        else:
            await self.require(call.operation)

    async def require(self, action: str, enclosing: str = "") -> None:
        """Raise unless the action is permitted, alone or in the `enclosing` transaction."""
        if not self.may(enclosing + action):
            began = self._now()
            try:
                seconds = await self._backend.authorize(
                    self._signature, f"dax:{action}", self._address, self._secure, enclosing
                )
            except ApiError as error:
                if error.type == _DENIED or error.status >= 500:
                    raise
                # The signature itself was refused. These codes make the client sign again.
                raise DaxError(error, codes=UNAUTHENTICATED) from None
            self._permitted_until[enclosing + action], self.is_trusted = began + seconds, True
