"""`trizone design init`: each kind of source gives a design whose patterns work."""

import errno
import json
import tomllib
from contextlib import closing
from unittest.mock import Mock

import pytest

from tests.support.samples.designs import EXAMPLES
from tests.support.samples.stacks import nested, table, template
from trizone import Cluster
from trizone.__main__ import main
from trizone.data_tools.design.file.reading import prediction_of


def key(name, kind="S"):
    return {"AttributeName": name, "AttributeType": kind}


def item(**texts):
    return {name: {"S": text} for name, text in texts.items()}


def model(items=(), **members):
    index = {"IndexName": "by_state", "KeyAttributes": {"PartitionKey": key("state"), "SortKey": key("due")}}
    table = {"TableName": "library", "KeyAttributes": {"PartitionKey": key("PK"), "SortKey": key("SK")}}
    index["Projection"] = {"ProjectionType": "KEYS_ONLY"}
    return {"DataModel": [{**table, "GlobalSecondaryIndexes": [index], "TableData": list(items), **members}]}


READER = item(PK="READER#1", SK="PROFILE", name='"{x}"\n# [y]')
LOANS = [item(PK="READER#1", SK="LOAN#1", state="OUT", due="2026-01-01"), item(PK="READER#1", SK="LOAN#2", state="OUT")]
SCHEMA = {
    "KeySchema": [{"AttributeName": "{a}", "KeyType": "HASH"}, {"AttributeName": "at", "KeyType": "RANGE"}],
    "AttributeDefinitions": [key("{a}", "N"), key("at", "B")],
}
TEMPLATE = """
Parameters: {Stage: {Type: String}}
Resources:
  Loans:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: !Sub loans-${Stage}
      KeySchema: [{AttributeName: reader, KeyType: HASH}, {AttributeName: book, KeyType: RANGE}]
      AttributeDefinitions:
        - {AttributeName: reader, AttributeType: S}
        - {AttributeName: book, AttributeType: N}
        - {AttributeName: due, AttributeType: B}
      ProvisionedThroughput: {ReadCapacityUnits: 7, WriteCapacityUnits: "8"}
      TimeToLiveSpecification: {AttributeName: expires, Enabled: true}
      LocalSecondaryIndexes:
        - IndexName: by_due
          KeySchema: [{AttributeName: reader, KeyType: HASH}, {AttributeName: due, KeyType: RANGE}]
          Projection: {ProjectionType: INCLUDE, NonKeyAttributes: [title]}
"""


@pytest.fixture
def init(tmp_path, capsys):
    def run(source, *words, code=0):
        """The design, if there is one, and standard error."""
        if source is not None:
            (tmp_path / "source").write_text(source if isinstance(source, str) else json.dumps(source))
            words = (str(tmp_path / "source"), *words)
        assert main(["design", "init", *words]) == code, capsys.readouterr().err
        text, errors = capsys.readouterr()
        if text.startswith("#"):
            assert not [each for each in prediction_of(text.encode()).usage.patterns if each.failure]
            assert "pattern" not in errors
            return tomllib.loads(text), errors
        return None, errors

    return run


@pytest.mark.parametrize(
    ("source", "names"),
    [
        (model([READER, *LOANS]), ["profile", "loan"]),
        (
            model([READER | item(Entity_Type="reader"), *(each | item(Entity_Type="library") for each in LOANS)]),
            ["reader", "library_library"],
        ),
        (
            model(TableFacets=[{"TableData": [READER], "FacetName": "a.b"}, {"FacetName": "Out", "TableData": LOANS}]),
            ["a.b", "Out"],
        ),
    ],
)
def test_entities_come_from_prefixes_types_and_facets(init, source, names):
    design, _ = init(source)
    assert [(name, len(each["items"])) for name, each in design["entities"].items()] == list(
        zip(names, (1, 2), strict=True)
    )
    assert design["entities"][names[0]]["items"][0]["name"] == READER["name"]["S"]
    assert list(design["patterns"])[-3:] == [f"put {names[1]}", "query library", "query library/by_state"]


def test_plain_values_are_converted_and_bad_items_are_reported(init):
    design, errors = init(model([READER | {"more": {"M": {"age": 7}}}, item(PK="no sort key")]), code=1)
    assert [each["more"] for each in design["entities"]["library"]["items"]] == [{"age": 7}]
    assert ("read as plain JSON" in errors, "source:1: The item is left out" in errors) == (True, True)


@pytest.mark.parametrize("source", [SCHEMA, {"Table": {**SCHEMA, "TableName": "source"}}])
def test_a_schema_gets_generated_keys(init, source):
    assert list(init(source)[0]["patterns"]) == ["get source", "put source", "query source"]


@pytest.mark.rotating
def test_a_replaced_item_and_an_unread_nested_stack_make_the_design_incomplete(init):
    assert "replaces that of line" in init(model([READER, READER | item(name="other")]), code=1)[1]
    source = template(Own=table(), Db=nested("https://example.s3.amazonaws.com/db.json"))
    assert "The nested stack is not read" in init(source, code=1)[1]
    init(source, "--parameter", "Db=")


def test_a_template_takes_parameters(init):
    assert "Stage" in init(TEMPLATE, code=2)[1]
    assert init(TEMPLATE, "--parameter", "Stage=dev")[0]["tables"] == {
        "loans-dev": {
            "partition_key": "reader",
            "sort_key": "book",
            "read_units": 7,
            "write_units": 8,
            "time_to_live": "expires",
            "indexes": {"by_due": {"local": True, "sort_key": "due", "projection": ["title"]}},
        }
    }


@pytest.mark.parametrize(
    ("source", "words", "text"),
    [
        ("", (), "source is empty"),
        (SCHEMA | {"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": "1"}}, (), "WriteCapacityU"),
        (
            model(BillingMode="PROVISIONED", ProvisionedThroughput={"ReadCapacityUnits": "N/A"}),
            (),
            "ReadCapacityUnits must be a number",
        ),
        ('{"a": 1}', (), "no NoSQL Workbench model"),
        *((path.read_text(), (), "is a design file already") for path in sorted(EXAMPLES.glob("*.toml"))),
        ('\ufeff[tables.a]\r\npartition_key = "id"', (), "is a design file already"),
        ({"Table": {"TableName": "a", "ItemCount": 1}}, (), "without its KeySchema"),
        ({"TableName": "a", "AttributeDefinitions": [key("id")]}, (), "without its KeySchema"),
        ({"Table": SCHEMA | {"KeySchema": []}}, (), "is not valid"),
        ('{"DataModel": []}', (), "defines no table"),
        (json.dumps(model())[:60], (), "source:1:"),
        (json.dumps(SCHEMA, indent=1)[:-1] + ",}", (), "Invalid JSON"),
        (SCHEMA | {"AttributeDefinitions": []}, (), "is not valid"),
        (model(), ("--table", "library"), "Give either"),
        (model(), ("--stage", "dev"), "is no template"),
        (None, ("no-such-file",), "cannot be read"),
    ],
    ids=lambda value: str(value)[:30],
)
def test_bad_sources_are_refused(init, source, words, text):
    assert text in init(source, *words, code=2)[1]


@pytest.mark.parametrize("source", [model(), SCHEMA], ids=["model", "schema"])
def test_an_unused_sam_environment_gets_a_warning(init, source):
    assert "--sam-env is not used" in init(source, "--sam-env", "prod")[1]


def test_a_file_is_replaced_only_with_force_and_passes_the_check(init, tmp_path):
    (path := tmp_path / "design.toml").write_text("mine")
    assert "--force" in init(model(), "-o", str(path), code=2)[1]
    assert "is the source" in init(model(), "-o", str(tmp_path / "source"), "--force", code=2)[1]
    assert path.read_text() == "mine"
    init(model([READER, *LOANS]), "-o", str(path), "--force")
    assert main(["design", "check", str(path)]) == 0


def test_force_replaces_a_file_whole_or_not_at_all_and_keeps_its_links_and_mode(init, tmp_path, monkeypatch):
    (path := tmp_path / "design.toml").write_text("mine")
    path.chmod(0o640)
    (link := tmp_path / "link").symlink_to(path)
    with monkeypatch.context() as patch:
        patch.setattr(
            "trizone.toolkit.local.output_files.sync_file", Mock(side_effect=OSError(errno.ENOSPC, "No space"))
        )
        assert "No space" in init(model(), "-o", str(link), "--force", code=2)[1]
    assert path.read_text() == "mine"
    init(model(), "-o", str(link), "--force")
    assert (link.is_symlink(), path.stat().st_mode & 0o777, "[tables.library]" in path.read_text()) == (
        True,
        0o640,
        True,
    )
    assert sorted(each.name for each in tmp_path.iterdir()) == ["design.toml", "link", "source"]


def live_items():
    for number in range(1_200):
        reader, due = f"R{number % 60:03}", f"2026-{number % 3 + 1:02}-{number % 28 + 1:02}"
        loan = item(PK=f"READER#{reader}", SK=f"LOAN#{due}#L{number:05}", reader=reader, note="n" * 200)
        yield (
            loan | item(kind="book" if number % 7 else "film") | (item(state="OUT", due=due) if number % 11 < 3 else {})
        )
    yield from (item(PK=f"READER#R{number:03}", SK="PROFILE", mail=f"{number}@example.com") for number in range(60))


@pytest.mark.slow
def test_a_live_table_is_sampled_throughout_and_described(init, tmp_path):
    (tmp_path / "model.json").write_text(json.dumps(model(live_items())))
    (tmp_path / "small.json").write_text(json.dumps(model(LOANS, TableName="small")))
    with Cluster(seed=tmp_path) as cluster, closing(cluster.client()) as client:
        client.update_time_to_live(TableName="small", TimeToLiveSpecification={"Enabled": True, "AttributeName": "due"})
        design, _ = init(None, "--table", "library", "--table", "small", "--endpoint", cluster.endpoint)
        assert "There is no table none" in init(None, "--table", "none", "--endpoint", cluster.endpoint, code=1)[1]
    loan, profile, small = (design["entities"][name] for name in ("loan", "profile", "small"))
    assert loan["count"] + profile["count"] == 1_260
    assert (len(small["items"]), design["tables"]["small"]["time_to_live"]) == (2, "due")
    attributes = loan["attributes"]
    assert (attributes["PK"], attributes["SK"]) == ("READER#{reader}", "LOAN#{SK_2}#{SK_3}")
    assert (attributes["SK_2"]["time"], attributes["SK_3"]) == ("day", {"unique": "L{n:05}", "stored": False})
    assert (attributes["note"], set(attributes["kind"]["choices"])) == ({"bytes": 200}, {"book", "film"})
    assert attributes["state"]["when"] == attributes["due"]["when"]
    assert 30 <= attributes["reader"]["distinct"] <= 120
