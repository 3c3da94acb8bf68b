"""Which names in a statement the shell suspects, on a table with the keys PK and SK and an index on `kind`."""

import pytest

from trizone.api.partiql.mistakes import StatementNames

KEYS = ("PK", "SK", "kind")
KNOWN = ("stage", "order", "price")
ITEM = "PK = 'p' AND SK = 's'"


def suspects(text):
    return StatementNames(text).suspects(KEYS, KNOWN)


@pytest.mark.parametrize(
    "condition",
    [
        'stage <> "X"',
        'stage!="X"',
        '"X" <> stage',
        '"stage" = "X"',
        '"X" = "stage"',
        '"rare" = "X"',
        'rare.part >= "X"',
        'NOT (stage = "X")',
        "stage = 'it''s' OR stage /* \"Y\" */ = \"X\"",
        "stage BETWEEN \"X\" AND 'z'",
        "stage NOT BETWEEN 'a' AND \"X\"",
        "stage IN ['a', \"X\"]",
        "stage NOT IN ('a', \"X\")",
        'stage IN ("X")',
        'begins_with(stage, "X")',
        'NOT contains("rare", "X")',
        'attribute_type(stage, "X")',
        '"X" < size(stage)',
    ],
)
@pytest.mark.parametrize("start", ["SELECT * FROM t", "DELETE FROM t", "UPDATE t SET a = 1"])
def test_a_double_quoted_value_in_a_condition(start, condition):
    [suspect] = suspects(f"{start} WHERE {ITEM} AND ({condition})")
    assert suspect.name == "X"
    assert suspect.warning.endswith("write 'X'.")


@pytest.mark.parametrize(
    "text",
    [
        f'UPDATE t SET "rare" = "X" WHERE {ITEM}',
        f'UPDATE t SET a = 1 SET b = price + "X" WHERE {ITEM}',
        f'UPDATE t SET a = list_append("rare", ["X"]) WHERE {ITEM}',
        f'UPDATE t SET a = set_add(a, <<"X">>) WHERE {ITEM}',
        f"UPDATE t SET a = {{'b': [\"X\"]}} WHERE {ITEM}",
        f'FROM t WHERE {ITEM} SET a = "X"',
        "INSERT INTO t VALUE {'PK': 'p', 'SK': \"X\"}",
        f"DELETE FROM t WHERE {ITEM} AND stage <> X",
        f"DELETE FROM t WHERE {ITEM} AND X <> stage",
        f'DELETE FROM t WHERE {ITEM} AND a = "X" AND b = "X"',
    ],
)
def test_a_name_for_a_value_in_a_write(text):
    assert [each.name for each in suspects(text)] == ["X"]


@pytest.mark.parametrize(
    ("text", "name", "key"),
    [
        ("SELECT * FROM t WHERE pk = 'p'", "pk", "PK"),
        ("SELECT \"Sk\" FROM t WHERE PK = 'p'", "Sk", "SK"),
        ("SELECT * FROM t WHERE PK = 'p' AND begins_with(sk, 's')", "sk", "SK"),
        ("SELECT * FROM t WHERE PK = 'p' ORDER BY sk", "sk", "SK"),
        ("SELECT * FROM t.by_kind WHERE KIND = 'k'", "KIND", "kind"),
        (f"UPDATE t SET Kind = 'k' WHERE {ITEM}", "Kind", "kind"),
        (f"DELETE FROM t WHERE {ITEM} AND Stage <> 'SHIPPED'", "Stage", "stage"),
        (f"DELETE FROM t WHERE {ITEM} AND Stage IS MISSING", "Stage", "stage"),
        (f"DELETE FROM t WHERE {ITEM} AND KIND IS NOT MISSING", "KIND", "kind"),
        (f"UPDATE t SET a = 1 WHERE {ITEM} AND attribute_not_exists(Stage)", "Stage", "stage"),
        ("INSERT INTO t VALUE {'PK': 'p', 'SK': 's', 'Kind': 'k'}", "Kind", "kind"),
    ],
)
def test_a_key_or_a_guard_in_the_wrong_case(text, name, key):
    [suspect] = suspects(text)
    assert suspect.name == name
    assert suspect.warning.endswith(f"Did you mean {key}?")


@pytest.mark.parametrize(
    "text",
    [
        'SELECT "rare" FROM "t"."by_kind" WHERE "rare" = \'x\' AND 1 < "other"',
        "SELECT * FROM t WHERE 'x' = \"rare\"",
        'SELECT * FROM t WHERE stage = "order" AND "order" > "price" AND PK = "SK"',
        'SELECT * FROM t WHERE stage = "rare"."part" OR stage = "rare"[0]',
        "SELECT * FROM t WHERE stage = rare",
        'SELECT * FROM t WHERE stage = \'say "X"\' -- = "X"',
        'SELECT * FROM t WHERE "rare" IS NOT MISSING AND price < "rare"',
        'SELECT * FROM t WHERE attribute_exists("rare") AND price < "rare"',
        "SELECT * FROM pk WHERE stage.pk = 1",
        "INSERT INTO t VALUE {'PK': 'p', 'SK': 's', 'inner': {'pk': 1}}",
        f'UPDATE t SET "order" = "order" + 1, a = rare REMOVE "other" WHERE {ITEM}',
        f"DELETE FROM t WHERE {ITEM} AND price < stage",
        'SELECT FROM "X"',
        "",
    ],
)
def test_attributes_and_strings_are_not_suspected(text):
    assert suspects(text) == []


def test_the_advised_string_is_quoted_as_partiql_needs_it():
    [suspect] = suspects('SELECT * FROM t WHERE stage = "it\'s ""new"""')
    assert suspect.warning.endswith("write 'it''s \"new\"'.")
