"""Whole projects: nested stacks, Amplify, other stacks' streams, settings, seeds, and stacks of other projects."""

import io
import json
import shutil
import sys
from uuid import uuid4

import pytest

from tests.integration.stacks.driver import ITEM, refusal
from tests.support.launching import Up, finished, running, trizone_command
from tests.support.samples.stacks import STREAM, TTL, mapping, nested, table, template, write
from trizone import Cluster
from trizone.__main__ import main

pytestmark = pytest.mark.extended


@pytest.fixture
def name():
    return f"p{uuid4().hex[:8]}"


@pytest.fixture
def folder(tmp_path, name):
    return tmp_path / name


@pytest.fixture
def deploy(cluster, capsys):
    def run(*words):
        code = main(["stack", "deploy", *map(str, words), "--endpoint", cluster.endpoint])
        return code, "".join(capsys.readouterr())

    return run


def tables(cluster, name):
    return [each for each in cluster.client().list_tables()["TableNames"] if each.startswith(name)]


def sources(cluster, name):
    """The tables of this test that have triggers."""
    found = cluster.client("lambda").list_event_source_mappings()["EventSourceMappings"]
    return [each["EventSourceArn"].split("/")[1] for each in found if name in each["EventSourceArn"]]


def family(name, location="db/child.json", **more):
    sections = {
        "Parameters": {"Name": {"Type": "String"}},
        "Outputs": {"Stream": {"Value": {"Fn::GetAtt": "Items.StreamArn"}, "Export": {"Name": {"Ref": "Name"}}}},
    }
    watch = mapping(EventSourceArn={"Fn::GetAtt": ["Db", "Outputs.Stream"]})
    return {
        "template.json": template(Db=nested(location, Name=name), Watch=watch),
        "db/child.json": template(sections, Items=table(TableName={"Ref": "Name"}, **STREAM), **more),
    }


def test_a_nested_stack_is_created_updated_and_deleted_with_its_parent(cluster, folder, name):
    write(folder, family(name))
    first = cluster.deploy(folder)
    assert (first.tables, first.warnings, sources(cluster, name)) == ({"DbItems": name}, [], [name])
    assert not cluster.deploy(folder).changed
    cluster.client().put_item(TableName=name, Item=ITEM)
    write(folder, family(name, More=table()))
    assert cluster.deploy(folder).tables.keys() == {"DbItems", "DbMore"}
    write(folder, family(name, "moved.json"))
    with pytest.raises(ValueError, match=r"would remove the table .* no file moved\.json"):
        cluster.deploy(folder, delete_items=True)
    write(folder, family(name, More=table(Unknown=1)))
    with pytest.raises(ValueError, match=r"child\.json:1: DbMore.Properties.Unknown"):
        cluster.deploy(folder)
    assert cluster.client().scan(TableName=name)["Items"] == [ITEM]
    assert main(["stack", "delete", name, "--delete-items", "--endpoint", cluster.endpoint]) == 0
    assert (tables(cluster, name), sources(cluster, name)) == ([], [])


def test_a_child_that_was_deployed_by_itself_keeps_its_table_and_its_parent_still_deploys(cluster, folder, name):
    write(folder, family(name))
    stream = cluster.deploy(folder / "db/child.json", f"{name}-db", {"Name": name}).outputs["Stream"]
    parent = cluster.deploy(folder, parameters={"Db.Outputs.Stream": stream})
    assert (parent.tables, sources(cluster, name)) == ({}, [name])
    assert "exists outside this stack" in parent.warnings[0]


@pytest.mark.parametrize(
    ("child", "cause"),
    [(nested("https://example.s3.amazonaws.com/db.json"), "Db: The nested"), (nested("child.json"), "DbItems")],
)
def test_a_child_whose_tables_would_be_missing_must_be_left_out(cluster, deploy, folder, name, child, cause):
    files = {"template.json": template(Own=table(TableName=name), Db=child)}
    write(folder, files | {"child.json": template(Items=table(TableName={"Fn::ImportValue": "unknown"}))})
    code, output = deploy(folder)
    assert (code, cause in output.splitlines()[-1], tables(cluster, name)) == (1, True, [])
    with pytest.raises(ValueError, match=cause):
        cluster.deploy(folder)
    assert (deploy(folder, "--parameter", "Db=")[0], tables(cluster, name)) == (0, [name])


def test_a_plugins_table_must_be_left_out(deploy, folder, name):
    constructs = {"data": {"type": "database/dynamodb-single-table"}}
    service = {"service": name, "constructs": constructs, "resources": {"Resources": {"Own": table()}}}
    write(folder, {"serverless.json": service})
    code, output = deploy(folder)
    assert (code, "The construct data" in output) == (1, True)
    assert deploy(folder, "--parameter", "data=")[0] == 0


def test_an_error_in_a_child_stops_its_parent(tmp_path):
    children = {
        "not valid": "{",
        "circle": template(Up=nested("template.json")),
        "Unrecognized": template(T={"Type": "AWS::DynamoDb::Table"}),
        "Unknown": template(T=table(Unknown=1)),
    }
    with Cluster() as cluster:
        for cause, child in children.items():
            write(tmp_path, {"template.json": template(Own=table(), Db=nested("child.json")), "child.json": child})
            with pytest.raises(ValueError, match=cause):
                cluster.deploy(tmp_path)
        write(tmp_path, {"only.json": template(Db=nested("child.json"))})
        with pytest.raises(ValueError, match="Unknown"):
            cluster.deploy(tmp_path / "only.json")
        assert not cluster.client("cloudformation").describe_stacks()["Stacks"]


def test_an_error_in_a_child_deletes_none_of_its_triggers(cluster, folder, name):
    top = template(Own=table(**STREAM), Db=nested("child.json", From={"Fn::GetAtt": "Own.StreamArn"}))
    child = template({"Parameters": {"From": {"Type": "String"}}}, Watch=mapping(EventSourceArn={"Ref": "From"}))
    write(folder, {"template.json": top, "child.json": child})
    own = cluster.deploy(folder).tables["Own"]
    write(folder, {"child.json": child[:-1]})
    with pytest.raises(ValueError, match=r"child\.json"):
        cluster.deploy(folder)
    assert sources(cluster, name) == [own]


@pytest.mark.slow
def test_a_nested_functions_handler_runs_from_its_own_folder(cluster, folder, name):
    event = {"Stream": {"Fn::GetAtt": "Items.StreamArn"}, "StartingPosition": "TRIM_HORIZON"}
    properties = {"CodeUri": "src", "Runtime": "python3.12", "Handler": "app.handle"}
    properties["Environment"] = {"Variables": {"TABLE": {"Ref": "Items"}}}
    properties["Events"] = {"Changes": {"Type": "DynamoDB", "Properties": event}}
    files = family(name, Print={"Type": "AWS::Serverless::Function", "Properties": properties})
    write(folder, files | {"db/src/app.py": "import os\ndef handle(event, _): print('from', os.environ['TABLE'])"})
    cluster.deploy(folder)
    cluster.client().put_item(TableName=name, Item=ITEM)
    run = Up("--stack", str(folder), "--endpoint", cluster.endpoint, command=trizone_command("trigger", "run"))
    try:
        assert "DbPrint" in run.line_with(f"from {name}")
    finally:
        run.stop()


@pytest.mark.rotating
def test_a_parents_handler_runs_although_its_broken_child_is_left_out(cluster, folder, name):
    event = {"Stream": {"Fn::GetAtt": "Items.StreamArn"}, "StartingPosition": "TRIM_HORIZON"}
    properties = {"InlineCode": "def handle(*_): print('called')", "Runtime": "python3.12", "Handler": "index.handle"}
    properties["Events"] = {"Changes": {"Type": "DynamoDB", "Properties": event}}
    own = {"Items": table(TableName=name, **STREAM), "Print": {"Type": "AWS::Serverless::Function"}}
    own["Print"]["Properties"] = properties
    write(folder, {"template.json": template(**own, Db=nested("child.json")), "child.json": "{"})
    cluster.deploy(folder, parameters={"Db": ""})
    cluster.client().put_item(TableName=name, Item=ITEM)
    run = Up(
        "--stack",
        str(folder),
        "--parameter",
        "Db=",
        "--endpoint",
        cluster.endpoint,
        command=trizone_command("trigger", "run"),
    )
    try:
        assert "Print" in run.line_with("called")
    finally:
        run.stop()


def test_amplifys_table_is_made_with_its_index_and_stream(cluster, folder, name):
    keys = [{"attributeName": "id", "keyType": "HASH"}]
    properties = {
        "ServiceToken": {"Fn::ImportValue": "manager"},
        "tableName": name,
        "billingMode": "PAY_PER_REQUEST",
        "attributeDefinitions": [{"attributeName": "id", "attributeType": "S"}],
        "keySchema": keys,
        "globalSecondaryIndexes": [{"indexName": "byId", "keySchema": keys, "projection": {"projectionType": "ALL"}}],
        "sseSpecification": {"sseEnabled": False},
        "streamSpecification": {"streamViewType": "KEYS_ONLY"},
        "allowDestructiveGraphqlSchemaUpdates": True,
    }
    model = {"Type": "Custom::AmplifyDynamoDBTable", "Properties": properties}
    watch = mapping(EventSourceArn={"Fn::GetAtt": ["Post", "TableStreamArn"]})
    write(folder, {"template.json": template(Post=model, Watch=watch)})
    assert (cluster.deploy(folder).tables, sources(cluster, name)) == ({"Post": name}, [name])
    (index,) = cluster.client().describe_table(TableName=name)["Table"]["GlobalSecondaryIndexes"]
    assert (index["IndexName"], cluster.deploy(folder).changed) == ("byId", False)


def watcher(name, arn):
    function = {"handler": "app.handle", "events": [{"stream": {"type": "dynamodb", "arn": arn}}]}
    return {"service": name, "functions": {"watch": function}}


@pytest.mark.parametrize("arn", ["${cf:NAME-db.Stream}", {"Fn::ImportValue": "NAME"}])
def test_a_trigger_finds_the_stream_of_another_stack(cluster, folder, name, arn):
    service = json.dumps(watcher(name, arn)).replace("NAME", name)
    write(folder, {"serverless.json": service, "db.json": family(name)["db/child.json"]})
    assert "deploy its stack first" in cluster.deploy(folder).warnings[0]
    cluster.deploy(folder / "db.json", f"{name}-db", {"Name": name})
    assert (cluster.deploy(folder).warnings, sources(cluster, name)) == ([], [name])


@pytest.mark.parametrize("is_own", [False, True])
def test_for_a_stream_in_aws_the_warning_offers_the_local_table(cluster, folder, name, is_own):
    service = watcher(name, f"arn:aws:dynamodb:eu-west-1:123456789012:table/{name}/stream/2025-01-01T00:00:00.000")
    local = table(TableName=name, **STREAM)
    write(folder, {"serverless.json": service | {"resources": {"Resources": {"T": local} if is_own else {}}}})
    offer = cluster.deploy(folder).warnings[0].split()[-1].removesuffix(".")
    parameters = dict([offer.split("=")])
    if not is_own:
        with pytest.raises(ValueError, match=f"no table {name} with a stream"):
            cluster.deploy(folder, parameters=parameters)
        write(folder, {f"{name}.json": template(T=local)})
        cluster.deploy(folder / f"{name}.json")
    assert (cluster.deploy(folder, parameters=parameters).warnings, sources(cluster, name)) == ([], [name])


def test_samconfig_applies_only_on_request(cluster, deploy, folder, name):
    sections = {"Parameters": {"Tier": {"Type": "String", "Default": "low"}}}
    body = template(sections, T=table(TableName={"Fn::Sub": "${AWS::StackName}-${Tier}"}))
    config = f"[ci.deploy.parameters]\nstack_name = '{name}x'\nparameter_overrides = 'Tier=high'\ntags = 'team=a'"
    write(folder, {"template.json": body, "samconfig.toml": config})
    assert "add --sam-env ci" in deploy(folder)[1]
    assert "Warning" not in deploy(folder, "--sam-env", "ci")[1]
    assert tables(cluster, name) == [f"{name}-low", f"{name}x-high"]
    assert not cluster.deploy(folder, sam_env="ci").changed
    arn = cluster.client().describe_table(TableName=f"{name}x-high")["Table"]["TableArn"]
    assert cluster.client().list_tags_of_resource(ResourceArn=arn)["Tags"] == [{"Key": "team", "Value": "a"}]


SEEDED = [{"id": {"S": "a"}, "n": {"N": "1.5"}}, {"id": {"S": "b"}, "s": {"SS": ["x"]}}]


def write_seeded(folder, name, **members):
    source = {"table": name, "sources": ["plain.json", "none.json"], "rawsources": ["raw.data"]}
    service = {"service": name, "custom": {"dynamodb": {"seed": {"all": {"sources": [source]}}}}}
    service["resources"] = {"Resources": {"T": table(TableName=name)}}
    files = {"plain.json": {"id": "a", "n": 1.5}, "none.json": [], "raw.data": SEEDED[1:]}
    write(folder, files | {"serverless.json": service | members})


@pytest.mark.parametrize("by_command", [False, True])
def test_seeds_are_loaded_only_on_request_and_replace_items_only_with_append(cluster, deploy, folder, name, by_command):
    def items():
        return sorted(cluster.client().scan(TableName=name, ConsistentRead=True)["Items"], key=str)

    write_seeded(folder, name)
    assert ("add --seed" in deploy(folder)[1], items()) == (True, [])
    changed = SEEDED[0] | {"n": {"N": "7"}}
    if by_command:
        assert (deploy("--seed", folder)[0], items()) == (0, SEEDED)
        cluster.client().put_item(TableName=name, Item=changed)
        assert (deploy("--seed", folder)[0], items()[0]) == (1, changed)
        assert deploy("--seed", "--append", folder)[0] == 0
    else:
        assert (cluster.deploy(folder, seed=True).warnings, items()) == ([], SEEDED)
        with pytest.raises(ValueError, match="already has items"):
            cluster.deploy(folder, seed=True)
        cluster.deploy(folder, seed=True, append=True)
    assert items() == SEEDED


@pytest.mark.parametrize(("plugin", "kind"), [("serverless-dynamodb-local", "B"), ("serverless-dynamodb", "M")])
def test_a_seeds_buffers_are_read_as_its_plugin_reads_them(cluster, deploy, folder, name, plugin, kind):
    write_seeded(folder, name, plugins=[plugin])
    buffer = {"type": "Buffer", "data": [1, 250]}
    write(folder, {"plain.json": {"id": "a", "top": buffer, "inner": [buffer]}})
    code, text = deploy("--seed", folder)
    item = cluster.client().get_item(TableName=name, Key={"id": {"S": "a"}}, ConsistentRead=True)["Item"]
    assert (code, list(item["top"]), list(item["inner"]["L"][0])) == (0, [kind], ["M"])
    assert ("plain.json.options" in text) == (kind == "M")


@pytest.mark.slow
def test_run_and_up_load_the_seeds_of_their_stack(folder, name):
    write_seeded(folder, name)
    (service,) = folder.glob("serverless.*")
    options = f"--stack={service}", f"--seed={service}"
    ran = finished("run", *options, "--", sys.executable, "-c", "")
    assert (ran.returncode, ran.stderr.count(f"1 row from 1 file into {name}")) == (0, 2)
    assert "add --seed" not in ran.stderr
    with running("--port=0", "--ephemeral", "--set=log_segment_bytes=1048576", *options) as up:
        up.line_with(f"1 row from 1 file into {name}")
        up.endpoint()


@pytest.mark.parametrize("other_id", ["Orders", "Posts"])
def test_another_projects_stack_is_replaced_only_by_name(cluster, deploy, tmp_path, name, other_id):
    first = template(Orders=table(TableName=f"{name}-a", **STREAM), Watch=mapping())
    second = template(**{other_id: table(TableName=f"{name}-b", **STREAM)}, Watch=mapping(other_id))
    write(tmp_path, {f"a/{name}.json": first, f"b/{name}.json": second})
    cluster.deploy(tmp_path / f"a/{name}.json")
    code, text = deploy(other := tmp_path / f"b/{name}.json", "--delete-items")
    assert (code, "another project's" in text) == (1, True)
    with pytest.raises(ValueError, match="another project's"):
        cluster.deploy(other)
    assert (tables(cluster, name), sources(cluster, name)) == ([f"{name}-a"], [f"{name}-a"])
    assert (deploy(other, "--name", name)[0], tables(cluster, name)) == (0, [f"{name}-b"])


@pytest.fixture
def built(cluster, tmp_path):
    """Writes a project's output of `sam build`. The stack of all of them is deleted afterwards."""

    def build(project, **resources):
        write(folder := tmp_path / project / ".aws-sam/build", {"template.yaml": template(**resources)})
        return folder

    yield build
    main(["stack", "delete", "build", "--delete-items", "--endpoint", cluster.endpoint])


def test_a_terminal_asks_before_a_build_replaces_that_of_another_project(cluster, deploy, built, monkeypatch):
    cluster.deploy(built("a", Orders=table()))
    second = built("b", Orders=table("sku"))
    assert not cluster.deploy(built("same", Orders=table())).changed
    assert deploy(second)[0] == 1
    monkeypatch.setattr("trizone.toolkit.terminal.text.can_ask", lambda: True)
    for answer, expected in ((b"\n", 1), (b"yes\n", 0)):
        assert not cluster.deploy(built("a", Orders=table())).changed
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(answer)))
        code, text = deploy(second)
        assert (code, "replace its resources.\nType yes" in text) == (expected, True)
    assert not cluster.deploy(second).changed
    assert cluster.deploy(built("b", Other=table())).tables.keys() == {"Other"}


def test_a_build_from_elsewhere_may_add_and_then_neither_project_deletes_the_others_table(cluster, deploy, built):
    cluster.deploy(built("a", Orders=table()))
    code, text = deploy(built("b", Orders=table(**STREAM), More=table()))
    assert (code, "both would share it" in text, len(tables(cluster, "build-"))) == (0, True, 2)
    for project in (built("a", Orders=table(**STREAM)), built("b", More=table())):
        with pytest.raises(ValueError, match="would replace its resources"):
            cluster.deploy(project, delete_items=True)
    assert cluster.deploy(built("b", More=table()), "build").tables.keys() == {"More"}


def test_a_build_from_elsewhere_neither_expires_items_nor_drops_a_safeguard(cluster, built):
    retained = {"UpdateReplacePolicy": "Retain"}
    cluster.deploy(built("a", Orders=table(policies=retained)))
    for orders in (table(policies=retained, **TTL), table()):
        with pytest.raises(ValueError, match="would put its data at risk"):
            cluster.deploy(built("b", Orders=orders))


def test_a_project_changes_its_own_stack_from_anywhere_and_whoever_deployed_it(cluster, tmp_path, name):
    api, file = cluster.client("cloudformation"), f"{name}.json"
    api.create_stack(StackName=name, TemplateBody=template(A=table()))
    write(tmp_path / "here", {file: template(Other=table())})
    with pytest.raises(ValueError, match="another project's"):
        cluster.deploy(tmp_path / "here" / file)
    for resources in ({"A": table("key")}, {"B": table(), "C": table()}):
        write(tmp_path / "here", {file: template(**resources)})
        assert cluster.deploy(tmp_path / "here" / file).tables.keys() == resources.keys()
    shutil.move(tmp_path / "here", tmp_path / "there")
    write(tmp_path / "there", {file: template(B=table())})
    assert cluster.deploy(tmp_path / "there" / file).tables.keys() == {"B"}


def test_the_api_refuses_what_cloudformation_does_but_our_client_deploys_large_files(tmp_path):
    largest = template(T=table()).replace("{", "{" + " " * (51_200 - len(template(T=table()))), 1)
    computed = template({"Mappings": {"M": {"a": {"b": {"Ref": "AWS::Region"}}}}}, T=table())
    write(tmp_path, {"large.json": template({"Description": "x" * 60_000}, T=table())})
    with Cluster() as cluster:
        create = cluster.client("cloudformation").create_stack
        create(StackName="largest", TemplateBody=largest)
        for stack, body, cause in (("a", largest + " ", "equal to 51200"), ("b", computed, "a String or a List.")):
            code, message = refusal(create, StackName=stack, TemplateBody=body)
            assert (code, message.endswith(cause)) == ("ValidationError", True)
        assert cluster.deploy(tmp_path / "large.json").tables.keys() == {"T"}


def test_a_change_set_says_which_property_replaces_the_table(stack):
    stack.deploy(Orders=table(TableName=stack.name))
    (change,) = stack.plan(template(Orders=table(TableName=f"{stack.name}-new", **STREAM)))["Changes"]
    details = change["ResourceChange"]["Details"]
    assert {
        each["Target"]["Name"]: (each["Target"]["RequiresRecreation"], each["ChangeSource"]) for each in details
    } == {
        "TableName": ("Always", "DirectModification"),
        "StreamSpecification": ("Never", "DirectModification"),
    }


def test_the_text_for_a_missing_stack_depends_on_the_operation(stack):
    api, missing = stack.api, ("ValidationError", "Stack [gone] does not exist")
    assert refusal(api.describe_stack_events, StackName="gone") == missing
    assert refusal(api.describe_change_set, StackName="gone", ChangeSetName="c") == missing
    assert refusal(api.delete_change_set, StackName="gone", ChangeSetName="c") == missing
    assert refusal(api.describe_stacks, StackName="gone")[1] == "Stack with id gone does not exist"


@pytest.mark.parametrize("arn", ["${cf:NAME-db.Stream}", {"Fn::ImportValue": "NAME"}])
def test_an_unknown_stream_does_not_delete_a_live_mapping(cluster, folder, name, arn):
    def deployed(arn):
        write(folder, {"serverless.json": json.dumps(watcher(name, arn)).replace("NAME", name)})
        return cluster.deploy(folder)

    write(folder, {"db.json": family(name)["db/child.json"]})
    cluster.deploy(folder / "db.json", f"{name}-db", {"Name": name})
    deployed(arn)
    with pytest.raises(ValueError, match="would delete the mapping"):
        deployed(json.loads(json.dumps(arn).replace("NAME", "NAMEx")))
    assert sources(cluster, name) == [name]
    deployed("arn:aws:dynamodb:eu-west-1:123456789012:table/other/stream/2025-01-01T00:00:00.000")
    assert sources(cluster, name) == []


def test_a_stack_without_tables_says_so(deploy, folder, name):
    write(folder, {"template.json": family(name)["template.json"]})
    assert "is deployed. It has no tables." in deploy(folder, "--parameter", "Db=")[1]
    write(folder, family(name))
    assert "no tables" not in deploy(folder)[1]


def test_a_bad_item_of_a_seed_is_named_once_with_what_is_loaded_and_what_is_not(deploy, folder, name):
    write_seeded(folder, name)
    write(folder, {"plain.json": [{"id": "a"}, {"other": "b"}]})
    code, text = deploy(folder, "--seed")
    assert (code, text.count("Missing the key id"), "plain.json.options" in text) == (1, 1, True)
    assert f"Imported 1 row from 1 file into {name}; skipped 1 bad row." in text
    assert f"without {folder}/none.json, {folder}/raw.data." in text


def test_handlers_do_not_take_the_records_of_another_project(cluster, tmp_path, capsys, name):
    def run(project, *words):
        words = ("--stack", str(tmp_path / project / name), "--endpoint", cluster.endpoint, *words)
        assert main(["trigger", "run", *words]) == 1  # no handler exists
        return "".join(capsys.readouterr())

    for project, suffix in (("own", "a"), ("copy", "a"), ("other", "b")):
        body = template(Orders=table(TableName=f"{name}-{suffix}", **STREAM), Watch=mapping())
        write(tmp_path / project / name, {"template.json": body})
    write(tmp_path / "own" / name, {"samconfig.toml": "[ci.deploy.parameters]\nstack_name = 'x'"})
    assert "add --sam-env ci" in run("own")
    cluster.deploy(tmp_path / "own" / name)
    texts = [run("own"), run("copy"), run("other"), run("other", "--name", name)]
    assert ["from another folder" in each for each in texts] == [False, True, False, False]
    assert ["another project's" in each for each in texts] == [False, False, True, False]
    assert ["has no trigger" in each for each in texts] == [True, True, False, True]
    assert (tables(cluster, name), sources(cluster, name)) == ([f"{name}-a"], [f"{name}-a"])


@pytest.mark.parametrize("place", ["table", "stack"])
def test_a_name_that_an_earlier_release_took_from_a_fallback_is_not_changed(cluster, folder, name, place, monkeypatch):
    variable = f"${{cf:{name}-base.Name, '{name}'}}"
    orders = table(TableName=variable if place == "table" else f"{name}-t") | {"UpdateReplacePolicy": "Retain"}
    provider = {"stackName": variable if place == "stack" else name}
    service = {"service": "app", "provider": provider, "resources": {"Resources": {"Orders": orders}}}
    write(folder, {"serverless.json": service})
    with monkeypatch.context() as patch:
        patch.setattr("trizone.toolkit.client.stacks._MARK", "old")
        tables = cluster.deploy(folder).tables
    base = template({"Outputs": {"Name": {"Value": f"{name}-new"}}}, Other=table())
    cluster.client("cloudformation").create_stack(StackName=f"{name}-base", TemplateBody=base)
    with pytest.raises(ValueError, match="would lose its table" if place == "table" else "would duplicate the tables"):
        cluster.deploy(folder)
    assert cluster.deploy(folder, parameters={f"cf:{name}-base.Name": name}).tables == tables


def test_a_stored_stack_with_a_function_in_mappings_is_described_and_deleted(stack, monkeypatch):
    sections = {"Mappings": {"M": {"a": {"b": {"Ref": "AWS::Region"}}}}}
    with monkeypatch.context() as patch:  # as an earlier release
        patch.setattr("trizone.router.apis.cloudformation.request.check_plain_mappings", lambda _: None)
        stack.deploy(sections, Orders=table())
    assert "a String or a List" in refusal(stack.deploy, sections=sections, Orders=table(**STREAM))[1]
    assert (stack.describe()["StackStatus"], stack.delete(), stack.tables()) == (
        "CREATE_COMPLETE",
        "DELETE_COMPLETE",
        [],
    )
