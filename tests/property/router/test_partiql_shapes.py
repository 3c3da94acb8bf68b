"""The parser that runs generated tables agrees with Lark, and a shared parse with that of the whole text."""

from collections import Counter
from random import Random

import pytest
from lark import Token as LarkToken
from lark import Tree as LarkTree
from lark.exceptions import UnexpectedCharacters, UnexpectedToken

from tests.support.samples.statements import random_statement, with_other_literals
from tools.partiql_tables import lark_parser
from trizone.api.partiql.build import build
from trizone.api.partiql.lalr import Tree, UnexpectedTokenError, syntax_tree
from trizone.api.partiql.parse import Parsed, parse
from trizone.api.partiql.slots import Slots
from trizone.api.partiql.syntax import read
from trizone.api.partiql.tokens import token_position, tokens_of
from trizone.api.partiql.values import bind
from trizone.api.partiql.words import FUNCTIONS, KEYWORDS, RESERVED
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo.errors import ApiError, validation


class Keywords:
    """Lark's post-lexer."""

    always_accept = ()

    def process(self, tokens):
        for token in tokens:
            if token.type == "NAME":
                word = token.lower()
                token.type = KEYWORDS.get(word) or (
                    "FUNCTION" if word in FUNCTIONS else "RESERVED" if word in RESERVED else "NAME"
                )
            yield token


def plain_tree(node):
    if isinstance(node, Tree | LarkTree):
        return str(node.data), list(map(plain_tree, node.children))
    if isinstance(node, LarkToken):
        return node.type, str(node), f"{node.line}:{node.column}:{len(node)}"
    return None if node is None else (node.type, str(node), token_position(node))


def by_lark(parser, text):
    try:
        return plain_tree(parser.parse(text))
    except UnexpectedToken as found:
        stack = found.interactive_parser.parser_state.value_stack[-2:]
        before = [each.type if isinstance(each, LarkToken) else "rule" for each in stack]
        return "unexpected", found.token.type, str(found.token), before, found.accepts


def by_tables(tokens):
    try:
        return plain_tree(at_once(syntax_tree(tokens)))
    except UnexpectedTokenError as found:
        before = [each if each.isupper() else "rule" for each in found.symbols_before()]
        return "unexpected", found.kind, found.text, before, found.accepted()


def test_the_tables_give_larks_trees_and_errors():
    parser, outcomes = lark_parser(postlex=Keywords()), Counter()
    for seed in range(500):
        text = "".join(random_statement(Random(seed)))
        try:
            tokens = tokens_of(text)
        except ApiError:
            with pytest.raises(UnexpectedCharacters):
                list(parser.lex(text))
            outcomes["stray"] += 1
            continue
        expected = by_lark(parser, text)
        assert by_tables(tokens) == expected, f"seed {seed}"
        outcomes[expected[0]] += 1
    assert outcomes.keys() == {"start", "unexpected", "stray"}


def parse_alone(text):
    """Parses the whole text, in which no literal is cut out."""
    slots = Slots([], [])
    statement, parameter_count = at_once(build(at_once(read(text)), slots))
    if slots.late_error:
        raise validation(slots.late_error)
    return Parsed(statement, parameter_count, tuple(bind(each, []) for each in slots.templates), tuple(slots.checks))


def outcome(parser, text):
    """The statement and its values as text, which shows their order too, or the stage that fails with its error."""
    try:
        parsed = parser(text)
    except ApiError as error:
        return None, (error.type, error.message, error.current_message, error.reason)
    try:
        return parsed.statement, repr(parsed.fill([{"N": str(each)} for each in range(parsed.parameter_count)]))
    except ApiError as error:
        return parsed.statement, error.message


def test_a_shared_parse_gives_the_values_and_errors_of_the_whole_text():
    shared = refused = 0
    for seed in range(600):
        tokens = random_statement(dice := Random(seed))
        first, _ = outcome(parse, text := "".join(tokens))
        for each in (text, *("".join(with_other_literals(tokens, dice)) for _ in range(4))):
            statement, _ = found = outcome(parse, each)
            assert found == outcome(parse_alone, each), f"seed {seed}"
            if first is not None and each != text:
                shared += statement is first
                refused += statement is None
    assert min(shared, refused) > 100
