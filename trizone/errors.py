"""Defines the errors that commands and the operators' client report to the user, each as one plain sentence."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from trizone.dynamo.reasons import Reason

__all__ = ["CommandError"]


class CommandError(Exception):
    """A failure that ends a command. The command line prints its sentence and exits with `code`.

    Args:
        sentence: One plain sentence for the user.
        code: The exit code: 2 for bad settings, a taken port or a data directory in use, else 1.
    """

    def __init__(self, sentence: str, code: int = 2) -> None:
        super().__init__(sentence)
        self.code = code


class NoClusterError(CommandError):
    """No cluster runs in the data directory."""


class ClientError(Exception):
    """A failure of `trizone.toolkit.client`, the operators' client. Its subclasses say what kind.

    Args:
        sentence: One plain sentence for the user.
        reason: The machine-readable reason of the server's error, if it has one.
    """

    def __init__(self, sentence: str, reason: Reason | None = None) -> None:
        super().__init__(sentence)
        self.reason = reason


class SetupError(ClientError):
    """The data directory, the settings, a certificate or the environment cannot be used."""


class UnreachableError(ClientError):
    """The cluster, or the part of it that is needed, does not answer. A change may have been made."""


class NoRouterError(UnreachableError):
    """No router answers at the endpoint."""


class AccessError(ClientError):
    """The router does not accept the credentials as an admin's."""


class RefusedError(ClientError):
    """The request is wrong, or cannot be made in this way."""


@contextmanager
def explaining_os_errors(problem: str) -> Iterator[None]:
    """Turn an OSError into a CommandError that states `problem`, followed by the system's reason."""
    try:
        yield
    except OSError as error:
        raise CommandError(f"{problem}: {error.strerror}.") from None
