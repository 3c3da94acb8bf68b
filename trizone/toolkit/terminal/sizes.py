"""Formats the sizes of tables and items for people. Pure."""

_UNITS = ("bytes", "KB", "MB", "GB", "TB")


def size_text(size: float) -> str:
    """Format a number of bytes, such as "1.5 MB". As in DynamoDB's documentation, 1 KB is 1,024 bytes."""
    log2 = max(0, int(size).bit_length() - 1)
    power = min(log2 // 10, len(_UNITS) - 1)
    value = size / 1024**power
    unit = _UNITS[power]
    if value >= 100:
        return f"{value:,.0f} {unit}"
    if value >= 0.001:
        return f"{value:.3g} {unit}"
    return f"0 {unit}"
