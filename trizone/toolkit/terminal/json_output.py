"""Prints the result of a command with --json."""

import msgspec


def print_json(content: object) -> None:
    """Print indented JSON."""
    print(msgspec.json.format(msgspec.json.encode(content)).decode())
