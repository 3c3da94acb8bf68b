"""The route by which a router takes operators' commands. An HTTP client needs it without the commands' code."""

from typing import Final

PATH: Final = "/trizone/commands/"
"""A router takes a command's JSON with PUT, at this path and the name of its class."""
