"""Measures text in a terminal's cells, of which a Chinese character takes two. Pure.

rich is imported only for text that is not ASCII. It only measures here, so no text can act as its markup.
"""


def width_of(text: str) -> int:
    """Return how many cells a printable text takes."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len

    return cell_len(text)


def padding(text: str, width: int) -> str:
    """Return the spaces that fill a text up to `width` cells."""
    return " " * (width - width_of(text))


def cropped(text: str, width: int) -> str:
    """Return as much of a text as fits into `width` cells."""
    if width_of(text) <= width:
        return text
    from rich.cells import set_cell_size

    return set_cell_size(text, width)
