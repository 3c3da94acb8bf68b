"""Formats the sizes of tables and items for people. Pure."""

from __future__ import annotations


def size_text(size: float) -> str:
    """Format a number of bytes, such as "1.5 MB". As in DynamoDB's documentation, 1 KB is 1,024 bytes."""
    power = min(4, max(0, (int(size).bit_length() - 1) // 10))
    value, unit = size / 1024**power, ("bytes", "KB", "MB", "GB", "TB")[power]
    return f"{value:,.0f} {unit}" if value >= 100 else f"{value if value >= 0.001 else 0:.3g} {unit}"
