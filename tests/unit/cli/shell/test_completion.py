"""What Tab offers at each place of a statement or command."""

from types import SimpleNamespace

import pytest

from trizone.cli.shell.completion import suggest

NAMES = SimpleNamespace(
    tables=lambda: ["orders", "order-lines", "users"],
    indexes=lambda table: {"order-lines": ["by_product"]}.get(table, []),
    attributes=lambda table: {"orders": ["PK", "price", "size", 'say "hi"', "s\x1b[2J"]}.get(table, []),
)
COMMANDS = {"describe": NAMES.tables, "status": list}


@pytest.mark.parametrize(
    ("text", "completed"),
    [
        ("sel|", ["SELECT"]),
        ("SELECT 1; upd|", ["SELECT 1; UPDATE"]),
        ("select * from or|", ["select * from orders", 'select * from "order-lines"']),
        ('insert into "order-|', ['insert into "order-lines"']),
        ('select * from "order-lines".|', ['select * from "order-lines".by_product']),
        ("select p| from orders", ["select PK", "select price"]),
        ('update "orders" set pr|', ['update "orders" set price']),
        ('update orders set "s|', ['update orders set "size"', 'update orders set "say ""hi"""']),
        ("select * from orders wh|", ["select * from orders WHERE"]),
        ("select p|; select * from orders", []),
        ("select * from orders where PK = 'p|", []),
        ("select * from orders -- p|", []),
        ("\\de|", ["\\describe"]),
        ("\\describe order-|", ["\\describe order-lines"]),
        ("\\status |", []),
        ("\\unknown |", []),
    ],
)
def test_suggestions(text, completed):
    before, after = text.split("|")
    length, texts = suggest(before, after, NAMES, COMMANDS)
    assert [before[: len(before) - length] + each for each in texts] == completed
