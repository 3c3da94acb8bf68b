"""Estimates the number of values in JSON text, so that oversized input can be refused before it is parsed.

Parsing can turn two bytes of text into a hundred in memory. Each value in an array or object follows a comma or an
opening bracket, so these characters, the *marks*, are counted instead.
"""

from typing import Final

from trizone.formats.rows import ReadOptions

_PIECE_BYTES: Final = 1 << 20


def has_more_values(text: bytes, limit: int) -> bool:
    """Return whether JSON text, even if incomplete, has over `limit` commas and opening brackets outside strings."""
    if len(text) <= limit or count_marks(text) <= limit:
        return False
    # Without escapes, each quote opens or closes a string. So every other part between quotes is outside the strings.
    text = text.replace(b"\\\\", b"").replace(b'\\"', b"")
    count = quotes = 0
    for at in range(0, len(text), _PIECE_BYTES):
        parts = text[at : at + _PIECE_BYTES].split(b'"')
        # After an odd number of quotes, the piece begins inside a string.
        count += count_marks(b"".join(parts[quotes % 2 :: 2]))
        if count > limit:
            return True
        quotes += len(parts) - 1
    return False


def has_too_many_values(text: str, options: ReadOptions) -> bool:
    """Return whether the text has more attribute values than one record of an imported file may have."""
    limit = 2 * options.values_max  # in DynamoDB JSON, each attribute value has two marks: a comma and a brace
    return len(text) > limit and has_more_values(text.encode(errors="replace"), limit)


def count_marks(text: bytes) -> int:
    """Count the commas and opening brackets, also those in strings."""
    return len(text) - len(text.translate(None, b",[{"))
