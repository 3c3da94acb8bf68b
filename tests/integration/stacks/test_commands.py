"""`trizone stack`, `up --stack`, `trigger run --stack` and `Cluster.deploy`."""

import json
import os
import pty
import subprocess
import uuid
from contextlib import closing, nullcontext

import pytest

from tests.support.launching import Up, finished, running, trizone_command
from tests.support.samples import stacks as samples
from trizone import Cluster
from trizone.__main__ import main, parser
from trizone.cli.stacks.commands import template_argv
from trizone.cli.up import _add_environment
from trizone.errors import RefusedError
from trizone.toolkit.client.stacks import ItemsAtRiskError, StackClient, StackSource

pytestmark = pytest.mark.extended

TEMPLATE = """\
Transform: AWS::Serverless-2016-10-31
Parameters:
  Key: {Type: String, Default: id}
  Note: {Type: String, Default: none}
Resources:
  OrderItems:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{AttributeName: !Ref Key, AttributeType: S}]
      KeySchema: [{AttributeName: !Ref Key, KeyType: HASH}]
      StreamSpecification: {StreamViewType: NEW_IMAGE}
  Queue: {Type: AWS::SQS::Queue}
"""
OUTPUTS = "Outputs:\n  Path: {Value: !Ref Note}\n"
FUNCTION = """\
  {name}:
    Type: AWS::Serverless::Function
    Properties:
      {code}
      Runtime: {runtime}
      Handler: index.handler
      Environment: {{Variables: {{TABLE: !Ref OrderItems}}}}
      Events:
        Changes:
          Type: DynamoDB
          Properties: {{Stream: !GetAtt OrderItems.StreamArn, StartingPosition: TRIM_HORIZON}}
"""
ITEM = {"id": {"S": "a"}}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
def template(tmp_path):
    (file := tmp_path / f"shop-{uuid.uuid4().hex[:8]}.yaml").write_text(TEMPLATE + OUTPUTS)
    return file


@pytest.fixture
def stack(cluster, capsys):
    def run(*words):
        code = main(["stack", *map(str, words), "--endpoint", cluster.endpoint])
        return code, *capsys.readouterr()

    return run


def tables(cluster):
    return cluster.client().list_tables()["TableNames"]


def filled(cluster, template):
    table = cluster.deploy(template).tables["OrderItems"]
    cluster.client().put_item(TableName=table, Item=ITEM)
    return table


def test_plan_deploy_list_and_delete(cluster, stack, template):
    def names():
        return [each["name"] for each in json.loads(stack("list", "--json")[1])]

    code, out, _ = stack("plan", template)
    assert (code, [line.split()[:2] for line in out.splitlines()[1:]]) == (
        0,
        [["create", "OrderItems"], ["skip", "Queue"]],
    )
    assert template.stem not in names()
    _, out, progress = stack("deploy", template, "--json")
    first = json.loads(out)
    assert (first["outputs"], first["changed"]) == ({"Path": "none"}, True)
    assert "OrderItems: create complete" in progress
    assert (first["tables"]["OrderItems"] in tables(cluster), template.stem in names()) == (True, True)
    code, out, _ = stack("deploy", template, "--json")
    assert (code, json.loads(out)) == (0, first | {"changed": False})
    assert stack("delete", template.stem)[0] == 0
    assert (first["tables"]["OrderItems"] in tables(cluster), template.stem in names()) == (False, False)


def test_a_shell_gets_values_unchanged_and_a_terminal_no_controls(stack, template):
    note = "it's $(echo no) `echo no`\n\x9b\\"
    variables = stack("deploy", template, "--env", "--parameter", f"Note={note}")[1]
    shown = subprocess.run(["sh", "-c", f'{variables}printf %s "$OUTPUT_PATH"'], capture_output=True, text=True)
    assert shown.stdout == note
    assert variables.startswith(f"export TABLE_ORDER_ITEMS={template.stem}-OrderItems-")
    assert "\\n\\x9b" in stack("deploy", template)[1]


def test_a_secret_follows_its_default_until_it_is_given_and_its_mask_is_reported(cluster, template):
    def deploy(default, **parameters):
        text = TEMPLATE.replace("Default: none", f"Default: {template.stem}-{default}, NoEcho: true")
        template.write_text(text.replace("BillingMode", "TableName: !Ref Note\n      BillingMode"))
        warnings = " ".join(cluster.deploy(template, parameters=parameters).warnings)
        assert "table OrderItems is masked" in warnings
        return [each.split("-")[-1] for each in tables(cluster) if template.stem in each], "keeps its" in warnings

    assert [deploy("one"), deploy("two")] == [(["one"], False), (["two"], False)]
    assert [deploy("two", Note=f"{template.stem}-own"), deploy("three")] == [(["own"], False), (["own"], True)]


def test_a_plan_warns_of_time_to_live_on_an_existing_table(stack, template):
    stack("deploy", template)
    ttl = "TimeToLiveSpecification: {Enabled: true, AttributeName: ends}\n      BillingMode"
    template.write_text(TEMPLATE.replace("BillingMode", ttl))
    assert "attribute ends is a past time will be deleted" in stack("plan", template)[1]
    assert "past time" not in stack("plan", template, "--name", "another")[1]


def test_a_taken_name_gets_advice(stack, template):
    named = TEMPLATE.replace("BillingMode", f"TableName: {template.stem}\n      BillingMode")
    template.write_text(named)
    stack("deploy", template)
    assert "outside this stack" in stack("plan", template, "--name", "another")[2]
    template.write_text(named.replace("OrderItems", "Renamed"))
    assert "Keep the logical id OrderItems" in stack("plan", template)[2]


@pytest.mark.parametrize("action", ["plan", "deploy"])
def test_each_change_that_would_fail_gets_a_line(stack, template, action):
    table = "  T{0}: {{Type: AWS::Serverless::SimpleTable, Properties: {{TableName: {1}-{0}}}}}\n"
    tables = "".join(table.format(number, template.stem) for number in range(2))
    template.write_text(f"Transform: AWS::Serverless-2016-10-31\nResources:\n{tables}")
    stack("deploy", template)
    code, _, err = stack(action, template, "--name", f"another-{action}")
    assert (code, ["outside this stack" in line for line in err.splitlines()]) == (1, [True, True])


def test_a_given_parameter_stays_and_the_others_follow_their_defaults(cluster, template):
    table = cluster.deploy(template, parameters={"Key": "other"}).tables
    template.write_text(template.read_text().replace("none", "newer"))
    again = cluster.deploy(template)
    assert (again.tables, again.outputs) == (table, {"Path": "newer"})


@pytest.mark.parametrize(
    ("old", "new", "place"),
    [("PAY_PER_REQUEST", "!Ref Missing", ":9: OrderItems"), ("BillingMode", "Billing", ":9: OrderItems")],
)
def test_an_error_has_its_place(cluster, stack, template, old, new, place):
    template.write_text(TEMPLATE.replace(old, new))
    code, _, error = stack("deploy", template)
    assert (code, error.startswith(f"{template}{place}")) == (1, True), error
    with pytest.raises(ValueError, match=place):
        cluster.deploy(template)


def test_items_are_deleted_only_with_the_flag(cluster, stack, template):
    table, replacing = filled(cluster, template), ("deploy", template, "--parameter", "Key=other")
    for words in (replacing, ("delete", template.stem)):
        code, _, error = stack(*words)
        assert (code, table in error, "add --delete-items" in error, table in tables(cluster)) == (1, True, True, True)
    assert stack(*replacing, "--delete-items")[0] == 0
    assert table not in tables(cluster)


def test_a_terminal_is_asked(cluster, template):
    table = filled(cluster, template)
    command = trizone_command("stack", "deploy", str(template), "--parameter=Key=other", "--endpoint", cluster.endpoint)
    for answer, code in ((b"\n", 1), (b"yes\n", 0)):
        keyboard, terminal = pty.openpty()
        os.write(keyboard, answer)
        ended = subprocess.run(command, stdin=terminal, stderr=terminal, stdout=subprocess.PIPE, timeout=30)
        os.close(terminal)
        os.close(keyboard)
        assert (ended.returncode, table in tables(cluster)) == (code, bool(code))


def test_items_that_arrive_after_the_plan_are_kept(cluster, template):
    table, client = cluster.deploy(template).tables["OrderItems"], StackClient(router := cluster._router_client())
    with client.planned(StackSource(template, parameters={"Key": "other"})) as plan:
        assert not plan.loss
        cluster.client().put_item(TableName=table, Item=ITEM)
        with pytest.raises(ItemsAtRiskError):
            client.apply(plan, delete_items=False)
    router.close()
    assert table in tables(cluster)


@pytest.mark.parametrize("changes", [False, True])
def test_a_confirmed_deletion_covers_only_the_tables_that_were_named(cluster, template, changes):
    more = "  {}: {{Type: AWS::Serverless::SimpleTable}}\n".format
    template.write_text(TEMPLATE + more("Second"))
    table, client = filled(cluster, template), StackClient(router := cluster._router_client())
    named = cluster.deploy(template).tables.values()

    def confirm(loss):
        assert all(each in loss for each in named)
        if changes:
            template.write_text(TEMPLATE + more("Second") + more("Third"))
            cluster.deploy(template)

    with closing(router), pytest.raises(RefusedError, match="changed meanwhile") if changes else nullcontext():
        client.delete(template.stem, delete_items=False, confirm=confirm)
    assert (table in tables(cluster)) == changes


@pytest.mark.parametrize("command", ["deploy", "delete"])
def test_a_confirmation_spares_a_table_that_it_called_empty(cluster, stack, template, monkeypatch, command):
    template.write_text(TEMPLATE + "  Second: {Type: AWS::Serverless::SimpleTable}\n")
    full, empty = filled(cluster, template), cluster.deploy(template).tables["Second"]
    template.write_text(TEMPLATE.replace("OrderItems", "Third"))
    words = (command, template if command == "deploy" else template.stem)

    def confirm(loss):
        assert f"{full} (OrderItems), which has items" in loss
        assert f"{empty} (Second), which is empty now" in loss
        cluster.client().put_item(TableName=empty, Item=ITEM)

    monkeypatch.setattr("trizone.cli.stacks.actions.confirm_loss", confirm)
    code, _, error = stack(*words)
    assert (code, empty in error, {full, empty} <= set(tables(cluster))) == (1, True, True)
    monkeypatch.setattr("trizone.cli.stacks.actions.confirm_loss", lambda _: None)
    assert (stack(*words)[0], {full, empty} & set(tables(cluster))) == (0, set())


def test_a_failed_creation_can_be_repeated(cluster, template):
    api, taken = cluster.client("cloudformation"), filled(cluster, template)
    body = TEMPLATE.replace("BillingMode", f"TableName: {taken}\n      BillingMode")
    api.create_stack(StackName="second", TemplateBody=body)
    assert api.describe_stacks(StackName="second")["Stacks"][0]["StackStatus"] == "ROLLBACK_COMPLETE"
    assert {taken, cluster.deploy(template, "second").tables["OrderItems"]} <= set(tables(cluster))


def test_serverless_gets_the_clusters_region_and_account(tmp_path):
    table = {
        "Type": "AWS::Serverless::SimpleTable",
        "Properties": {"TableName": "${sls:stage}.${aws:region}.${aws:accountId}"},
    }
    service = {"service": "shop", "resources": {"Transform": "AWS::Serverless-2016-10-31", "Resources": {"T": table}}}
    (tmp_path / "serverless.json").write_text(json.dumps(service))
    with Cluster("eu-west-1", credentials=("key", "secret"), settings={"account_id": "123456789012"}) as cluster:
        deployed = cluster.deploy(tmp_path, stage="test")
    assert (deployed.name, deployed.tables) == ("shop-test", {"T": "test.eu-west-1.123456789012"})


def test_a_stacks_handlers_run_under_their_names(cluster, template):
    code = "import os\ndef handler(event, _): print(os.environ['TABLE'], len(event['Records']))"
    (template.parent / "src").mkdir()
    (template.parent / "src" / "index.py").write_text(code)
    functions = [
        FUNCTION.format(name="Folder", code="CodeUri: src", runtime="python3.12"),
        FUNCTION.format(name="Inline", code=f"InlineCode: {json.dumps(code)}", runtime="python3.12"),
        FUNCTION.format(name="Other", code="CodeUri: src", runtime="java21"),
    ]
    template.write_text(TEMPLATE + "".join(functions))
    table = filled(cluster, template)
    run = Up("--stack", str(template), "--endpoint", cluster.endpoint, command=trizone_command("trigger", "run"))
    try:
        assert "Other is not run" in run.line_with("java21")
        for name in ("Folder", "Inline"):
            run.line_with(f"[{name}]   | {table} 1")
    finally:
        code = run.stop()
    assert code == 0


@pytest.mark.slow
def test_up_deploys_before_the_seed_and_keeps_items(template, tmp_path):
    template.write_text(TEMPLATE.replace("BillingMode", 'TableName: !Sub "by-${Key}"\n      BillingMode'))
    (seed := tmp_path / "by-id.csv").write_text("id\na\n")
    options = ["--port=0", f"--data={tmp_path / 'data'}", "--set=log_segment_bytes=1048576", f"--stack={template}"]
    with running(*options, f"--seed={seed}") as up:
        up.endpoint()
    refused = finished("up", *options, "--parameter=Key=other")
    assert (refused.returncode, "ready" in refused.stdout) == (1, False)
    assert f"trizone stack deploy {template} --data={tmp_path / 'data'}\n" in refused.stderr
    with running(*options) as up:
        up.line_with("is up to date")


def test_the_container_takes_its_stack_from_a_variable(monkeypatch):
    monkeypatch.setenv("TRIZONE_STACK", "/app/template.yaml")
    _add_environment(given := parser().parse_args(["container", "--name", "shop"]))
    assert (template_argv(given), given.set) == (["/app/template.yaml", "--name=shop"], [])


def test_a_stand_in_may_later_be_declared(trizone_cluster, tmp_path):
    orders, file = samples.table(TableName={"Ref": "Name"}), tmp_path / "shop.json"
    file.write_text(samples.template(Orders=orders, Name={"Type": "AWS::SQS::Queue"}))
    trizone_cluster.deploy(file, parameters={"Name": "given"})
    declared = {"Parameters": {"Name": {"Type": "String", "Default": "usual"}}}
    file.write_text(samples.template(declared, Orders=orders))
    assert trizone_cluster.deploy(file).tables == {"Orders": "usual"}
