"""Sets, lists and clears injected faults by their names. `trizone.faults.Faults` adds a method for each kind."""

from __future__ import annotations

import argparse
import builtins
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from trizone.cluster.faults.arguments import FaultError, key_option
from trizone.errors import ClientError

if TYPE_CHECKING:
    from typing import Self

    from trizone.cluster.faults.model import FaultStatus


class FaultHandle:
    """A fault that was set. As a context manager, it ends the fault with the block.

    Each property asks the cluster, and raises FaultError if that fails.

    Args:
        faults: The client that set the fault.
        id_: The fault's id, which is kept as the attribute `id`.
    """

    def __init__(self, faults: FaultClient, id_: int) -> None:
        self.id = id_
        self._faults = faults

    @property
    def hits(self) -> int:
        """How many requests or batches it has affected, for the kinds that take `next`."""
        return self._faults.status(self.id).hits

    @property
    def active(self) -> bool:
        """Whether it is still in effect."""
        return self._faults.status(self.id).active

    @property
    def node(self) -> str | None:
        """The storage node that it affects, also if it was chosen as a table's leader."""
        return self._faults.status(self.id).fault.node

    def clear(self) -> None:
        """End the fault, unless it has ended.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        self._faults.clear(self.id)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()


class FaultClient:
    """The calls that all kinds of faults share. `Faults` describes the arguments."""

    def __init__(self, endpoint: str, credentials: tuple[str, str] | None = None, region: str | None = None) -> None:
        # Imported late, because test suites load this module without Trizone's dependencies.
        from trizone.toolkit.client.router_client import RouterClient
        from trizone.toolkit.client.target import parse_endpoint

        variables = {"AWS_REGION": region} if region else {}
        if credentials:
            key, secret = credentials
            variables |= {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_SESSION_TOKEN": ""}
        try:
            self._router = RouterClient(parse_endpoint(endpoint), variables)
        except argparse.ArgumentTypeError as error:
            raise FaultError(f"{error}.") from None

    def add(self, kind: str, **options: Any) -> FaultHandle:
        """Set a fault by the name that the command line uses, and return its handle.

        Args:
            kind: The name, such as "throttle" or "cut-zone".
            **options: The options of that kind, as its own method takes them.

        Raises:
            FaultError: An argument is wrong, or the cluster cannot set the fault.
        """
        key = options.get("key")
        if isinstance(key, Mapping):
            options["key"] = {name: key_option(value) for name, value in key.items()}
        return FaultHandle(self, self._add(kind, options))

    def list(self) -> builtins.list[FaultStatus]:
        """Return the active faults, oldest first.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        return self._request("GET", None)

    def status(self, id_: int) -> FaultStatus:
        """Return the status of one fault, even if it has ended.

        Args:
            id_: The fault's id.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        return self._request("GET", id_)[0]

    def clear(self, id_: int | None = None) -> builtins.list[FaultStatus]:
        """End one fault or all, and return them. Killed nodes start again.

        Args:
            id_: The fault's id, or None for all.

        Raises:
            FaultError: The cluster does not answer, or refuses the request.
        """
        return self._request("DELETE", id_)

    def _add(self, kind: str, options: dict[str, Any]) -> int:
        with _as_fault_error():
            return self._router.add_fault(kind, **options)

    def _request(self, method: str, id_: int | None) -> builtins.list[FaultStatus]:
        with _as_fault_error():
            return self._router.faults(method, id_)


@contextmanager
def _as_fault_error() -> Iterator[None]:
    try:
        yield
    except ClientError as error:
        raise FaultError(str(error)) from None
