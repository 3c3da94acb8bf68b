"""Random PartiQL statements, as lists of tokens. Most are valid, and the others are nearly so."""

from random import Random

STRINGS = ["''", "'a'", "'b'", "'it''s'", "'S'", "'1'", "'two\nlines'", "'\"'", "'--'", "'/*'", "'é?'", "'true'"]
NUMBERS = ["0", "1", "1.0", "2", "007", "31", ".5", "5.", "1e3", "2E-2", "9" * 38, "9" * 39, "1e126", "1e2147483648"]
TRUTHS = ["true", "TRUE", "false", "False"]
NAMES = ["a", "b", "c1", "true1", "$2", '"x y"', '"it\'s"', '"1"']
_SPACES = [" "] * 30 + ["", "\n", "\r\n\t", " /* ' 1 */ ", " -- 'x' \"\n"]
_ODD = [
    *"()[]{},.:;*+-=<>?'\"`#/%",
    "<<",
    ">>",
    "/*",
    "e",
    "`1`",
    "null",
    "missing",
    "key",
    "NOT",
    "FROM",
    "LIMIT",
    '""',
]
_RULES = {
    "statement": [
        "SELECT * FROM t WHERE condition",
        "SELECT path , path FROM t . i WHERE condition ORDER BY name DESC",
        "SELECT ( condition ) FROM t WHERE condition",
        "INSERT INTO t VALUE { string : value , 'pk' : value }",
        "UPDATE t SET change WHERE condition",
        "UPDATE t SET change SET change REMOVE path WHERE condition RETURNING ALL NEW *",
        "FROM t WHERE condition SET change",
        "DELETE FROM t WHERE condition ;",
        "EXISTS ( SELECT * FROM t WHERE condition )",
        "condition",
    ],
    "condition": [
        *["path = value", "scalar < path", "path BETWEEN number AND number", "path IS NOT NULL"] * 2,
        "path IN [ scalar , value ]",
        "path NOT IN ( scalar , scalar )",
        "begins_with ( path , string )",
        "attribute_type ( path , string )",
        "attribute_exists ( path ) = truth",
        "size ( path ) >= number",
        "condition AND condition",
        "NOT ( condition OR condition )",
    ],
    "change": [
        "path = value",
        "path = path - number",
        "path = list_append ( path , [ value ] )",
        "s = set_add ( s , << string , string >> )",
        "s = set_delete ( s , ? )",
    ],
    "value": [
        *["scalar"] * 6,
        "?",
        "[ ]",
        "[ value , value ]",
        "{ string : value , 'k' : value }",
        "<< number , - number , number >>",
        "<< scalar , scalar >>",
        f"{'[ ' * 31} value {' ]' * 31}",
    ],
    "scalar": ["string", "string", "number", "- number", "- - number", "+ number", "truth", "null"],
    "path": [*["name"] * 5, "name . name", "name [ number ]", "name [ string ] . name"],
}
_TERMINALS = {"string": STRINGS, "number": NUMBERS[:-3] * 4 + NUMBERS[-3:], "truth": TRUTHS, "name": NAMES}


def random_statement(dice: Random) -> list[str]:
    """The tokens of a statement, with the spaces and comments between them."""
    tokens = _expanded("statement", dice)
    while dice.random() < 0.25:
        at = dice.randrange(len(tokens) + 1)
        tokens[at : at + dice.randrange(3)] = dice.sample(_ODD + NUMBERS + STRINGS, dice.randrange(2))
    return [part for token in tokens for part in (token, dice.choice(_SPACES))]


def with_other_literals(tokens: list[str], dice: Random) -> list[str]:
    """The statement with some of its strings, numbers and booleans replaced, mostly by others of their kind."""

    def other(token: str) -> str:
        kind = next((each for each in (STRINGS, NUMBERS, TRUTHS) if token in each), None)
        if kind is None or dice.random() < 0.5:
            return token
        return dice.choice(kind if dice.random() < 0.95 else STRINGS + NUMBERS + TRUTHS)

    return list(map(other, tokens))


def _expanded(symbol: str, dice: Random) -> list[str]:
    if symbol in _RULES:
        return [token for each in dice.choice(_RULES[symbol]).split() for token in _expanded(each, dice)]
    return [dice.choice(_TERMINALS.get(symbol, [symbol]))]
