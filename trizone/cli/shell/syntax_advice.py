"""Names the usual mistakes in a statement, where DynamoDB's message says little. Pure."""

import re
from typing import Final

from trizone.api.partiql.words import RESERVED
from trizone.cli.shell.script import without_text

_PASTED: Final = {
    ("```",): "remove the Markdown fence",
    ("\u00a0", "\u202f"): "replace the no-break space there with a plain one",
    ("\u201c", "\u201d", "\u2018", "\u2019"): "replace the curly quotes with straight ones",
}


def syntax_advice(statement: str) -> str:
    """Return a sentence on the likely mistake, or "" if none is found."""
    words = without_text(statement)
    for signs, advice in _PASTED.items():
        if statement.startswith(signs) or any(sign in words for sign in signs):
            return f"To correct it, {advice}."
    if stray := re.search(r"[^ -~\t\r\n]|[#\\]", words):
        return f"The character {stray[0]!r} may stand only inside quotes."
    if re.search(r"\blimit\s+[0-9]+\s*$", words, re.IGNORECASE):
        return "DynamoDB has no LIMIT: press q after a page, or pipe the output to head."
    if re.match(r"(create|drop|alter)\b", words, re.IGNORECASE):
        return "PartiQL changes only items: see \\create in \\help, and trizone table delete."
    if re.match(r"insert\b", words, re.IGNORECASE):
        return "An item is written as in INSERT INTO shop VALUE {'PK': 'a', 'price': 1}, with single quotes."
    if hyphenated := re.search(r"\b(?:from|update)\s+([\w.]+-[\w.-]*)", words, re.IGNORECASE):
        return f'A name with a hyphen needs quotes: write "{hyphenated[1]}", or "TABLE"."INDEX" for an index.'
    if re.search(r"\b(count|sum|avg|min|max)\s*\(", words, re.IGNORECASE):
        return "DynamoDB has no aggregates; \\tables shows each table's number of items."
    if reserved := [word for word in re.findall(r"\w+", words) if word.lower() in RESERVED]:
        return f'{reserved[0]} is a reserved word; as a name, write "{reserved[0]}".'
    return ""
