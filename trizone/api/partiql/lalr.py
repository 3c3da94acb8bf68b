"""Runs the LALR(1) tables of `parse_tables.py` over a statement's tokens, and makes the tree that Lark would make.

It is iterative however deep a statement nests, and works in steps, between which a router can serve other requests.
"""

from collections.abc import Iterator, Sequence
from itertools import batched
from typing import Final

import msgspec

from trizone.api.partiql.parse_tables import RULES, STATES, Rule
from trizone.api.partiql.tokens import Token
from trizone.cluster.runtime.steps import Steps

END: Final = "$END"
"""The terminal after the last token."""
STEP_SIZE: Final = 512
"""The tokens, or the parts of a tree, that are one step's work: about a millisecond."""
_ACTIONS: Final = [state.actions for state in STATES]

type Child = Tree | Token | None


class Tree(msgspec.Struct, eq=False):
    """A node of a syntax tree. `data` names its rule.

    Among the children, None stands for an absent optional part. Terminals whose name begins with _ are left out.
    """

    data: str
    children: list[Child]

    def subtrees(self) -> Iterator[Tree]:
        """Yield this tree and all below it, each before its children, from left to right."""
        waiting = [self]
        while waiting:
            node = waiting.pop()
            yield node
            waiting += [child for child in reversed(node.children) if isinstance(child, Tree)]


class UnexpectedTokenError(Exception):
    """The grammar does not allow the token with this `text` and terminal `kind` after the parser's `states`."""

    def __init__(self, text: str, kind: str, states: list[int]) -> None:
        self.text = text
        self.kind = kind
        self._states = states

    def symbols_before(self) -> list[str]:
        """Return the last two parsed symbols: the names of reduced rules, and the terminals of other tokens."""
        return [STATES[state].symbol for state in self._states[1:][-2:]]

    def accepted(self) -> set[str]:
        """Return the terminals that the grammar allows instead."""
        candidates = filter(str.isupper, _ACTIONS[self._states[-1]])
        return {kind for kind in candidates if _accepts(self._states.copy(), kind)}


def syntax_tree(tokens: Sequence[Token]) -> Steps[Tree]:
    """Parse the tokens of a statement. Raises UnexpectedTokenError."""
    parser = _Parser()
    for some in batched(tokens, STEP_SIZE, strict=False):
        for token in some:
            parser.feed(token, token.type)
        yield
    parser.feed(None, END)
    (tree,) = parser.children
    assert isinstance(tree, Tree)
    return tree


class _Parser:
    """The stack of a parse: a state for each parsed symbol, and the `children` of all of them in one list."""

    def __init__(self) -> None:
        self.children: list[Child] = []
        self._states = [0]
        self._starts = [0]  # for each state, where its symbol's children begin

    def feed(self, token: Token | None, kind: str) -> None:
        """Make all reductions that the token calls for, and then shift it. The terminal `END` has no token."""
        states, starts = self._states, self._starts
        while (action := _ACTIONS[states[-1]].get(kind)) is not None:
            if action >= 0:
                states.append(action)
                starts.append(len(self.children))
                if kind[0] != "_":
                    self.children.append(token)
                return
            rule = RULES[~action]
            if rule.node or rule.absent:
                self._group_children(rule)
            if rule.size > 1:  # the rule takes the place of its first symbol
                del states[1 - rule.size :]
                del starts[1 - rule.size :]
            states[-1] = _ACTIONS[states[-2]][rule.name]
            if rule.name == "start":
                return
        raise UnexpectedTokenError(token or "", kind, states)

    def _group_children(self, rule: Rule) -> None:
        """Add the absent children of the rule on top of the stack, and replace all by its tree if it has one."""
        children = self.children
        for position in rule.absent:
            children.insert(len(children) if position == rule.size else self._starts[position - rule.size], None)
        if rule.node:
            start = self._starts[-rule.size]
            children[start:] = [Tree(rule.node, children[start:])]


def _accepts(states: list[int], kind: str) -> bool:
    """Return whether the terminal can follow these states. The reductions that it calls for change them."""
    while (action := _ACTIONS[states[-1]].get(kind)) is not None:
        if action >= 0 or (rule := RULES[~action]).name == "start":
            return True
        del states[-rule.size :]
        states.append(_ACTIONS[states[-1]][rule.name])
    return False
