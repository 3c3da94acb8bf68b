"""A host in another process: each method of `Host` is a request whose body lists the arguments."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import cache, partial
from typing import Any, Final, cast, get_type_hints

import msgspec

from trizone.cluster.consumer.ports import Host
from trizone.dynamo.errors import unavailable, validation

METHODS: Final = frozenset(name for name in vars(Host) if not name.startswith("_"))


def remote_host(send: Callable[[str, bytes], Awaitable[bytes]]) -> Host:
    """`send(method, body)` must reach `answer`, and raise ApiError if it cannot."""

    async def call(method: str, *arguments: object) -> Any:
        try:
            return _decoders(method)[1].decode(await send(method, msgspec.json.encode(arguments)))
        except msgspec.DecodeError as error:
            raise unavailable(f"The router's answer is not valid: {error}") from None

    return cast("Host", type("RemoteHost", (), {name: staticmethod(partial(call, name)) for name in METHODS})())


async def answer(host: Host, method: str, body: bytes) -> bytes:
    """Call the host's method. Raises ApiError."""
    if method not in METHODS:
        raise validation(f"The methods of a trigger's host are {', '.join(sorted(METHODS))}")
    try:
        arguments = _decoders(method)[0].decode(body)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise validation(f"The arguments are not valid: {error}") from None
    return msgspec.json.encode(await getattr(host, method)(*arguments))


@cache
def _decoders(method: str) -> tuple[msgspec.json.Decoder[Any], msgspec.json.Decoder[Any]]:
    """Of the arguments and of the result."""
    *arguments, result = get_type_hints(getattr(Host, method)).values()
    return msgspec.json.Decoder(tuple.__class_getitem__(tuple(arguments))), msgspec.json.Decoder(result)
