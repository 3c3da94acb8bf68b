"""Loading from disk: Serverless services, cloud assemblies, includes and handlers."""

import json

import pytest

from tests.support.samples.stacks import write
from trizone.formats.templates.files.functions import handlers
from trizone.formats.templates.files.loading import LoadOptions, load
from trizone.formats.templates.kinds import misspelt
from trizone.formats.templates.stack import StackScope, StackTemplate, TemplateError, all_pending, parse

SCOPE = StackScope("shop", "us-east-1", "000000000000")
TABLE = {"Type": "AWS::DynamoDB::Table"}
SERVICE = """
service: shop
useDotenv: true
provider:
  stage: ${opt:stage, 'test'}
  runtime: python3.12
  environment: {TABLE: !Ref Orders, TOKEN: '${env:TOKEN}', KEY: '${ssm:/key}'}
params: {default: {size: small}, prod: {size: large}}
custom:
  names: {test: nested}
  missing: ${file(absent.yml)}
  circle: ${self:custom.circle}
functions:
  on-change:
    handler: app.handle
    events:
      - http: GET /
      - stream: arn:aws:kinesis:us-east-1:000000000000:stream/other
      - stream: {type: dynamodb, arn: !GetAtt Orders.StreamArn, batchWindow: 2, filterPatterns: [{a: [null]}]}
resources:
  - ${file(tables.yml)}
  - Resources:
      Queue: {Type: AWS::SQS::Queue, Properties: {QueueName: '${self:custom.missing.name}'}}
      OnDashchangeLogGroup: {Properties: {RetentionInDays: 1}}
"""


def service(folder, table_name, **options):
    tables = f"Resources:\n  Orders:\n    Type: AWS::DynamoDB::Table\n    Properties:\n      TableName: {table_name}"
    write(folder, {"outside.json": {"a": "b"}})
    files = {"serverless.yml": SERVICE, "tables.yml": tables, "c.json": {"a": ["${sls:stage}"]}, ".env": "A='b' # c"}
    write(folder / "app", files)
    return load(folder / "app", LoadOptions(**options))


@pytest.mark.parametrize(
    ("written", "options", "name"),
    [
        ("${self:service}-${sls:stage}", {}, "shop-test"),
        ("${self:custom.names.${self:provider.stage}}", {}, "nested"),
        ("${param:size}", {}, "small"),
        ("${param:size}", {"stage": "prod"}, "large"),
        ("${param:size}", {"parameters": {"size": "own"}}, "own"),
        ("${env:NONE, opt:none, 'a, b}'}", {}, "a, b}"),
        ("${env:NONE, ${self:service}}", {}, "shop"),
        ("${env:A}", {}, "b"),
        ("${env:A}", {"environment": {"A": "real"}}, "real"),
        ("${file(./c.json):a.0}", {}, "test"),
        ("${file(c.json):a.${file(absent.yml):b, 0}}", {}, "test"),
        ("${file(absent.yml):a, 7}", {}, 7),
        ("x-${ssm:/name}", {"parameters": {"ssm:/name": "given"}}, "x-given"),
        ("!Sub ${AWS::StackName}-${aws:region}", {"region": "eu-west-1"}, "shop-eu-west-1"),
        ("t-#{AWS::Region}", {}, "t-us-east-1"),
        ("no", {}, "no"),
    ],
)
def test_variables(tmp_path, written, options, name):
    loaded = service(tmp_path, written, **options)
    assert StackTemplate(parse(loaded.body), SCOPE).properties("Orders", all_pending) == {"TableName": name}
    assert not loaded.parameters


@pytest.mark.parametrize(
    ("written", "reason"),
    [
        ("${self:custom.missing.name}", r"cannot resolve file\(absent.yml\): there is no such file"),
        ("${cf:other.Name}", "give its value as the parameter cf:other.Name"),
        ("${self:custom.circle}", "refers to itself"),
        ("${file(config.js):name, 'x'}", "no code is run"),
        ("${file(../outside.json):a}", "outside the project"),
        ("a${self:custom.names}", "is not text"),
        ("${self:service", "no closing brace"),
    ],
)
def test_a_variable_that_a_table_needs_fails_at_its_line(tmp_path, written, reason):
    with pytest.raises(TemplateError, match=f"tables.yml:5: Orders.Properties.TableName: .*{reason}"):
        StackTemplate(service(tmp_path, written).document, SCOPE)


def test_variables_cannot_multiply_without_bound(tmp_path):
    custom = {f"v{n}": f"${{self:custom.v{n + 1}}}" * 9 for n in range(12)} | {"v12": "x" * 10_000}
    resources = {"Resources": {"T": {**TABLE, "Properties": {"TableName": "${self:custom.v0}"}}}}
    write(tmp_path, {"serverless.json": {"service": "s", "custom": custom, "resources": resources}})
    with pytest.raises(TemplateError, match=r"serverless.json:1: .*too much work"):
        load(tmp_path)


def small_service(folder, resources, parameters=None, **sections):
    write(folder, {"serverless.json": {"service": "s", "resources": resources, **sections}})
    loaded = load(folder, LoadOptions(parameters=parameters or {}))
    return StackTemplate(loaded.document, SCOPE, loaded.parameters)


@pytest.mark.parametrize(
    "part",
    [
        "${file(a.yml)}",
        *({key: "${file(a.yml)}"} for key in ("Resources", "extensions")),
        {"Resources": {"U": "${file(a.yml)}"}},
    ],
)
def test_an_unreadable_part_of_resources_is_left_out_only_on_request(tmp_path, part):
    resources = [{"Resources": {"T": TABLE}}, part]
    with pytest.raises(TemplateError, match=r"serverless.json:1: .*give the parameter file\(a.yml\) an empty value"):
        small_service(tmp_path, resources)
    assert list(small_service(tmp_path, resources, {"file(a.yml)": ""}).resources) == ["T"]


@pytest.mark.parametrize(
    "part",
    [
        {"U": TABLE},
        {"Resources": {"U": {"U": TABLE}}},
        {"Resources": {"U": None, **TABLE}},
        {"Resources": {"Fn::Transform": {"Name": "AWS::Include"}}},
        {"Resources": {"Fn::ForEach::Tables": ["N", ["a"], {"U${N}": TABLE}]}},
    ],
)
def test_a_service_does_not_drop_what_may_be_a_table(tmp_path, part):
    with pytest.raises(TemplateError, match=r"serverless.json:1: (U|Fn::)"):
        small_service(tmp_path, [{"Resources": {"T": TABLE}}, part])


def test_an_unknown_stack_parameter_does_not_become_its_default(tmp_path):
    resources = {
        "Parameters": {"Wanted": {"Type": "String", "Default": "no"}},
        "Conditions": {"C": {"Fn::Equals": [{"Ref": "Wanted"}, "yes"]}},
        "Resources": {"T": {**TABLE, "Condition": "C"}},
    }
    provider = {"stackParameters": [{"ParameterKey": "Wanted", "ParameterValue": "${ssm:/wanted}"}]}
    with pytest.raises(TemplateError, match="the parameter Wanted"):
        small_service(tmp_path, resources, provider=provider)
    assert list(small_service(tmp_path, resources, {"Wanted": "yes"}, provider=provider).resources) == ["T"]


def test_stack_tags_extensions_and_fallbacks(tmp_path):
    own = {"Tags": [{"Key": "a", "Value": "own"}], "OnDemandThroughput": {"MaxReadRequestUnits": 1}}
    everywhere = {"Type": "AWS::DynamoDB::GlobalTable", "Properties": {"Replicas": [{"Region": "r"}]}}
    resources = {
        "Resources": {"T": {**TABLE, "Properties": own}, "G": everywhere},
        "extensions": {"T": {"Properties": {"OnDemandThroughput": {"MaxWriteRequestUnits": 2}}}},
    }
    template = small_service(tmp_path, resources, provider={"stackTags": {"a": "1", "b": "${ssm:/b, 'x'}"}})
    assert template.properties("T", all_pending) == {
        "Tags": [{"Key": "a", "Value": "own"}, {"Key": "b", "Value": "x"}],
        "OnDemandThroughput": {"MaxWriteRequestUnits": 2},
    }
    assert [each["Value"] for each in template.properties("G", all_pending)["Replicas"][0]["Tags"]] == ["1", "x"]
    assert template.warnings == ["ssm:/b comes from AWS or a plugin, so its fallback is used."]


def test_shared_events_cannot_multiply_without_bound(tmp_path):
    functions = {f"f{n}": {"events": "${self:custom}"} for n in range(500)}
    with pytest.raises(TemplateError, match="too much work"):
        small_service(tmp_path, {}, functions=functions, custom=[0] * 1_000)


def test_a_repository_in_the_home_folder_is_not_the_project(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".git").mkdir()
    with pytest.raises(TemplateError, match="outside the project"):
        StackTemplate(service(tmp_path, "${file(../outside.json):a}").document, SCOPE)


@pytest.mark.parametrize("content", ["", "[a]", "T: {Type: AWS::SQS::Queue}"])
def test_an_include_does_not_replace_its_neighbours(tmp_path, content):
    include = {"Fn::Transform": {"Name": "AWS::Include", "Parameters": {"Location": "part.yaml"}}}
    write(tmp_path, {"template.json": {"Resources": {"T": TABLE, **include}}, "part.yaml": content})
    with pytest.raises(TemplateError, match=r"template.json:1: .*part.yaml must be a mapping"):
        load(tmp_path)


def test_stream_events_and_their_handlers(tmp_path):
    loaded = service(tmp_path, "orders", environment={"TOKEN": "private"})
    template, mapping = StackTemplate(loaded.document, SCOPE), "OnDashchangeEventSourceMappingDynamodbOrders"
    assert (loaded.name, list(template.resources)) == ("shop-test", ["Orders", mapping])
    assert template.properties(mapping, lambda _, attribute: attribute) == {
        "EventSourceArn": "StreamArn",
        "FunctionName": "arn:aws:lambda:us-east-1:000000000000:function:shop-test-on-change",
        "BatchSize": 10,
        "Enabled": True,
        "StartingPosition": "TRIM_HORIZON",
        "MaximumBatchingWindowInSeconds": 2,
        "FilterCriteria": {"Filters": [{"Pattern": '{"a":[null]}'}]},
    }
    (handler,), (note,) = handlers(loaded, template, lambda _, attribute: attribute)
    assert handler[1:6] == ("shop-test-on-change", tmp_path / "app", "app.handle", "python", 6)
    assert handler.environment == {"TABLE": "Ref", "TOKEN": "private"}
    assert "ssm:/key" in note
    assert "private" not in loaded.body


@pytest.mark.parametrize(
    ("kind", "properties", "expected"),
    [
        ("Serverless", {}, ("shared", None)),
        ("Serverless", {"CodeUri": "src"}, ("src", None)),
        ("Serverless", {"InlineCode": "code"}, (".", "code")),
        ("Lambda", {"Code": {"ZipFile": {"Fn::Sub": "${AWS::StackName}"}}}, (".", "shop")),
        ("Lambda", {"Code": {"S3Key": "abc.zip"}}, ("asset.abc", None)),
        ("Lambda", {"Code": {"S3Key": "other.zip"}}, None),
        ("Serverless", {"Runtime": "java21"}, None),
    ],
)
def test_a_handlers_code_is_located(tmp_path, kind, properties, expected):
    trigger = {"FunctionName": {"Ref": "F"}, "EventSourceArn": {"Fn::GetAtt": "T.StreamArn"}}
    resources = {
        "T": TABLE,
        "F": {
            "Type": f"AWS::{kind}::Function",
            "Properties": {"Runtime": "nodejs22.x", "Handler": "i.h", **properties},
        },
        "M": {"Type": "AWS::Lambda::EventSourceMapping", "Properties": trigger},
    }
    content = {"Globals": {"Function": {"CodeUri": "shared"}}, "Resources": resources}
    write(tmp_path, {"template.json": content, "asset.abc/i.js": ""})
    loaded = load(tmp_path)
    found, notes = handlers(loaded, StackTemplate(loaded.document, SCOPE), all_pending)
    assert [(each.folder, each.inline_code) for each in found] == (
        [(tmp_path / expected[0], expected[1])] if expected else []
    )
    assert bool(notes) == (not expected)


def test_a_stack_is_chosen_from_an_assembly(tmp_path):
    def artifact(file):
        return {
            "type": "aws:cloudformation:stack",
            "environment": "aws://1/eu-west-1",
            "properties": {"templateFile": file},
        }

    stage = {"type": "cdk:cloud-assembly", "properties": {"directoryName": "stage"}}
    files = {
        "manifest.json": {"artifacts": {"Web": artifact("web.json"), "Stage": stage}},
        "cdk.out": {"version": "48.0.0"},
        "web.json": {"Resources": {"Q": {"Type": "AWS::SQS::Queue"}}},
        "stage/manifest.json": {"artifacts": {"Data": artifact("data.json")}},
        "stage/data.json": {"Resources": {"T": TABLE}},
    }
    write(tmp_path / "cdk.out", files)
    assert (load(tmp_path).name, load(tmp_path).region) == ("Data", "eu-west-1")
    assert load(tmp_path, LoadOptions(stack="Web")).name == "Web"
    write(tmp_path / "cdk.out", {"web.json": files["stage/data.json"]})
    with pytest.raises(TemplateError, match="several stacks; choose one of Web, Data"):
        load(tmp_path)


def test_local_includes_are_read_by_the_loader_only(tmp_path):
    include = {"Fn::Transform": {"Name": "AWS::Include", "Parameters": {"Location": "part.yaml"}}}
    text = json.dumps({"Resources": {"T": {**TABLE, "Properties": include}}})
    write(tmp_path, {"my_app.json": text, "part.yaml": "TableName: included"})
    loaded = load(tmp_path / "my_app.json")
    assert loaded.name == "my-app"
    assert StackTemplate(parse(loaded.body), SCOPE).properties("T", all_pending) == {"TableName": "included"}
    with pytest.raises(TemplateError, match="Fn::Transform is not run"):
        StackTemplate(parse(text), SCOPE)


@pytest.mark.parametrize(
    ("name", "reason"),
    [("serverless.ts", "runs no code"), ("a.yml", "not a template"), ("b.yml", "cannot be read"), ("s.yml", "absent")],
)
def test_a_file_that_cannot_be_loaded_names_the_cause(tmp_path, name, reason):
    write(tmp_path, {"serverless.ts": "", "a.yml": "a: b", "s.yml": "service: s\nresources: ${file(absent.yml)}"})
    with pytest.raises(TemplateError, match=reason):
        load(tmp_path / name)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        *(
            (f"Resources: {{T: {{Type: '{kind}'}}}}", "write AWS::DynamoDB::Table")
            for kind in ("AWS::DynamoDB::Tabel", "AWS::Dynamo::Table", "AWS:DynamoDB:Table", "“AWS::DynamoDB::Table”")
        ),
        ("service: s\nresource: {Resources: {}}", "any.yml:2: .*write resources"),
        ("service: s\nFunctions: {}", "write functions"),
    ],
)
def test_a_slip_that_would_change_what_is_deployed_is_refused(tmp_path, text, cause):
    (tmp_path / "any.yml").write_text(text)
    with pytest.raises(TemplateError, match=cause):
        StackTemplate(load(tmp_path / "any.yml").document, SCOPE)


@pytest.mark.parametrize("text", ["Resources: {Q: {Type: AWS::SQS::Queue}}", "service: shop\nprovider: {name: aws}"])
def test_a_cdk_stack_that_is_not_used_gives_a_warning(tmp_path, text):
    (path := tmp_path / "any.yml").write_text(text)
    added = set(load(path, LoadOptions(stack="Web")).document.warnings) - set(load(path).document.warnings)
    assert ["CDK stack is not used" in each for each in added] == [True]


def test_a_stage_that_is_not_used_gives_a_warning(tmp_path):
    (tmp_path / "any.yml").write_text("Resources: {Q: {Type: AWS::SQS::Queue}}")
    assert "stage is not used" in load(tmp_path / "any.yml", LoadOptions(stage="prod")).document.warnings[0]


@pytest.mark.parametrize(
    "kind", ["AWS::Glue::Table", "AWS::S3Tables::Table", "Custom::DynamoDBTable", "AWS::DAX::Cluster"]
)
def test_other_services_tables_are_no_misspelling(kind):
    assert misspelt(kind) is None
