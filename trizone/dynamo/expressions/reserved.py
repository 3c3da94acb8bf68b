"""DynamoDB's reserved words, from "Reserved words in DynamoDB" in Amazon's developer guide."""

from importlib.resources import files

RESERVED_WORDS = frozenset(files(__package__).joinpath("reserved.txt").read_text("ascii").split())


def is_reserved(name: str) -> bool:
    """Whether a name needs a placeholder in an expression. Case-insensitive."""
    return name.upper() in RESERVED_WORDS
