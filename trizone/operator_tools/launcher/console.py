"""Prepares a console's socket and address, for `trizone console` and the launcher. It does not load NiceGUI."""

import contextlib
import os
import secrets
import socket
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from trizone.errors import CommandError
from trizone.operator_tools.launcher.supervisor import Command
from trizone.toolkit.local.ports import HOST

PORT_OFFSET: Final = 100
"""The default distance from the endpoint's port. Further regions take the ports right after the endpoint's."""
TOKEN_VARIABLE: Final = "CONSOLE_TOKEN"
_PRIVILEGED_PORT_MAX: Final = 1023


def check_installed() -> None:
    """Raise CommandError unless the console's optional dependency is installed."""
    if find_spec("nicegui") is None:
        from trizone.toolkit.local.extras import needs_extra

        raise CommandError(needs_extra("The console needs", "console"))


class ConsoleListener:
    """The web console's listening socket, URL and sign-in token. The constructor raises CommandError.

    It listens at once, so a browser waits while the console's process starts. `enforces` says whether the cluster
    enforces authentication.
    """

    def __init__(self, port: int | None, endpoint_port: int, *, enforces: bool, host: str = HOST) -> None:
        # 0 means any free port. It is used if the endpoint's port is privileged, or was itself requested as 0.
        preferred = endpoint_port + PORT_OFFSET if endpoint_port > _PRIVILEGED_PORT_MAX else 0
        self.socket = _listen(host, port, preferred)
        self.url = f"http://{HOST}:{self.socket.getsockname()[1]}"
        # Whoever opens the link with the token is signed in with these credentials. Without one, there is no such link.
        has_credentials = os.environ.get("AWS_ACCESS_KEY_ID") and os.environ.get("AWS_SECRET_ACCESS_KEY")
        self.token = secrets.token_urlsafe() if enforces and has_credentials else ""

    @property
    def link(self) -> str:
        """The address to print. With a token, it signs in with the credentials in the environment."""
        return f"{self.url}/enter?token={self.token}" if self.token else self.url

    def command(self, endpoint: str, region: str, logs: Path, environment: dict[str, str]) -> Command:
        """Return the command that runs the console as a child of the launcher. It inherits the socket."""
        descriptor = self.socket.fileno()
        arguments = [sys.executable, "-P", "-m", "trizone.console", str(descriptor), endpoint, region]
        environment = environment | {TOKEN_VARIABLE: self.token}
        return Command("console", arguments, logs / "console.log", (descriptor,), environment)


def _listen(host: str, port: int | None, preferred: int) -> socket.socket:
    """Listen on `port`. If that is None, try `preferred`, and then any free port."""
    if port is None:
        with contextlib.suppress(OSError, OverflowError):
            return socket.create_server((host, preferred))
    try:
        return socket.create_server((host, port or 0))
    except OSError, OverflowError:
        raise CommandError(f"The console cannot use port {port}; name another with --console-port.") from None
