"""Nested stacks and Amplify's tables, from their files to resolved properties."""

import json

import pytest

from tests.support.samples.stacks import nested, write
from trizone.formats.templates.files.loading import LoadOptions, load
from trizone.formats.templates.names import LocalTable
from trizone.formats.templates.stack import StackScope, StackTemplate, TemplateError, parse

SCOPE = StackScope("shop", "us-east-1", "000000000000")
TABLE = "AWS::DynamoDB::Table"
STACK = "AWS::CloudFormation::Stack"
CHILD = """
Parameters:
  Name: {Type: String, Default: plain}
  Size: {Type: String, Default: small, AllowedValues: [small, large]}
  Keys: {Type: CommaDelimitedList, Default: 'a,b'}
Conditions:
  IsLarge: !Equals [!Ref Size, large]
  IsSmall: !Not [!Condition IsLarge]
Mappings: {Names: {small: {Short: s}, large: {Short: l}}}
Resources:
  Parts: {Type: AWS::DynamoDB::Table, Properties: {TableName: %s}}
  Spare: {Type: AWS::DynamoDB::Table, Condition: IsLarge}
  Queue: {Type: AWS::SQS::Queue, Properties: {QueueName: !Ref Absent}}
Outputs:
  Stream: {Value: !GetAtt Parts.StreamArn, Export: {Name: !Sub '${Name}-stream'}}
  Echo: {Value: !Ref Name}
"""


def deployed(logical_id, attribute):
    return f"{logical_id}.{attribute}"


def trigger(source):
    return {"Type": "AWS::Lambda::EventSourceMapping", "Properties": {"EventSourceArn": source, "FunctionName": "f"}}


def resolved(folder, files, parameters=None, **options):
    """Resolve the body that the router would get."""
    write(folder, files)
    loaded = load(folder, LoadOptions(parameters=parameters or {}))
    return StackTemplate(parse(loaded.body), SCOPE, loaded.parameters, **options)


def name_of(template, logical_id):
    return template.properties(logical_id, deployed)["TableName"]


@pytest.mark.parametrize(
    ("written", "passed", "given", "name"),
    [
        ("!Ref Name", {}, {}, "plain"),
        ("!Ref Name", {"Name": "passed"}, {}, "passed"),
        ("!Ref Name", {"Name": "passed"}, {"Store.Name": "given"}, "given"),
        ("!Sub '${Name}-${!Name}'", {"Name": {"Ref": "Name"}}, {}, "top-${Name}"),
        ("!Sub ['${Name}-${Own}', {Own: !Ref Size}]", {"Name": {"Ref": "Name"}}, {"Name": "x"}, "x-small"),
        ("!Ref Name", {"Name": {"Fn::If": ["Never", "x", {"Ref": "AWS::NoValue"}]}}, {}, "plain"),
        ("!Select [1, !Ref Keys]", {}, {}, "b"),
        ("!Select [1, !Ref Keys]", {"Keys": {"Fn::Sub": "x,${Name}"}}, {}, "top"),
        ("!FindInMap [Names, !Ref Size, Short]", {"Size": "large"}, {}, "l"),
        ("!If [IsSmall, s, l]", {}, {}, "s"),
        ("!Sub '${AWS::StackName}-${AWS::Region}'", {}, {}, "shop-Store-us-east-1"),
        ("!Sub '${Spare}-${Spare.Arn}'", {"Size": "large"}, {}, "StoreSpare.Ref-StoreSpare.Arn"),
    ],
)
def test_a_child_has_its_own_names_and_its_parents_values(tmp_path, written, passed, given, name):
    top = {
        "Parameters": {"Name": {"Type": "String", "Default": "top"}},
        "Conditions": {"Never": {"Fn::Equals": [1, 2]}, "IsSmall": {"Fn::Equals": [1, 2]}},
        "Resources": {"Store": nested("./db/child.yaml", **passed)},
    }
    template = resolved(tmp_path, {"template.json": top, "db/child.yaml": CHILD % written}, given)
    assert (name_of(template, "StoreParts"), template.warnings, template.unused) == (name, [], [])
    assert ("StoreSpare" in template.resources) == (passed.get("Size") == "large")


def test_outputs_and_exports_reach_the_parent_and_its_other_children_through_levels(tmp_path):
    middle = {
        "Resources": {"Inner": {"Type": "AWS::Serverless::Application", "Properties": {"Location": "../child.yaml"}}},
        "Outputs": {"Stream": {"Value": {"Fn::GetAtt": "Inner.Outputs.Stream"}}},
    }
    reader = {
        "Parameters": {"From": {"Type": "String"}},
        "Resources": {"Passed": trigger({"Ref": "From"}), "Imported": trigger({"Fn::ImportValue": "plain-stream"})},
    }
    top = {
        "Resources": {
            "Read": nested("reader.json", From={"Fn::GetAtt": ["Mid", "Outputs.Stream"]}),
            "Mid": nested("a/middle.json"),
            "Off": nested("child.yaml", Name="off") | {"Condition": "Never"},
        },
        "Conditions": {"Never": {"Fn::Equals": [1, 2]}},
        "Outputs": {"Top": {"Value": {"Fn::Sub": "${Mid.Outputs.Stream}!"}}},
    }
    files = {"template.json": top, "a/middle.json": middle, "reader.json": reader, "child.yaml": CHILD % "t"}
    template = resolved(tmp_path, files)
    assert {name: each.depends_on for name, each in template.resources.items()} == {
        "MidInnerParts": (), "ReadPassed": ("MidInnerParts",), "ReadImported": ("MidInnerParts",),
    }  # fmt: skip
    assert template.properties("ReadImported", deployed)["EventSourceArn"] == "MidInnerParts.StreamArn"
    assert [(each.value, each.export_name) for each in template.outputs(deployed)[0]] == [
        ("MidInnerParts.StreamArn!", ""),
        ("MidInnerParts.StreamArn", "plain-stream"),
    ]


def test_a_child_keeps_its_globals_and_loops_and_gets_its_stacks_tags_and_policy(tmp_path):
    child = """
Transform: [AWS::LanguageExtensions, AWS::Serverless-2016-10-31]
Globals: {SimpleTable: {SSESpecification: {SSEEnabled: true}}}
Resources:
  Fn::ForEach::Kinds:
    - Kind
    - [A, B]
    - Of${Kind}: {Type: AWS::Serverless::SimpleTable, Properties: {TableName: !Ref Kind}}
      Copy${Kind}: {Type: AWS::Serverless::SimpleTable, Properties: {TableName: !Sub '${Of${Kind}}-copy'}}
"""
    store = {"Type": STACK, "DeletionPolicy": "Retain", "Properties": {"TemplateURL": "child.yaml", "Tags": {"a": "b"}}}
    top = {"Globals": {"SimpleTable": {"ProvisionedThroughput": {}}}, "Resources": {"Store": store}}
    template = resolved(tmp_path, {"template.json": top, "child.yaml": child})
    properties = template.properties("StoreOfB", deployed)
    assert (properties["TableName"], properties["Tags"]) == ("B", [{"Key": "a", "Value": "b"}])
    assert (properties["SSESpecification"], "ProvisionedThroughput" in properties) == ({"SSEEnabled": True}, False)
    assert name_of(template, "StoreCopyA") == "StoreOfA.Ref-copy"
    assert template.resources["StoreOfA"].deletion_policy == "Retain"


def test_a_name_that_the_parent_has_stays_the_parents(tmp_path):
    top = {
        "Resources": {"Store": nested("child.yaml"), "StoreParts": {"Type": TABLE, "Properties": {"TableName": "a"}}}
    }
    template = resolved(tmp_path, {"template.json": top, "child.yaml": CHILD % "b"})
    assert name_of(template, "StoreParts") == "a"
    assert sorted(name_of(template, each) for each in template.resources) == ["a", "b"]


@pytest.mark.parametrize(
    "stacks",
    [
        {"A": "BC", "AB": "C"},
        {f"{name}NestedStack{name}NestedStackResource0A1B2C3D": "T" for name in ("MyNestedStack1", "MyNestedStack2")},
    ],
)
def test_the_order_of_nested_stacks_does_not_move_their_tables(tmp_path, stacks):
    def ids(names):
        files = {f"{name}.json": {"Resources": {stacks[name]: named(name)}} for name in names}
        top = {"Resources": {name: nested(f"{name}.json") for name in names}}
        template = resolved(tmp_path, files | {"template.json": top})
        return {name_of(template, each): each for each in template.resources}

    def named(name):
        return {"Type": TABLE, "Properties": {"TableName": name}}

    first, second = stacks
    assert ids([first, second]) == ids([second, first])
    assert first == "A" or ids([second]) == {second: "MyNestedStack2T"} == {second: ids(stacks)[second]}


@pytest.mark.parametrize(
    ("location", "cause"),
    [
        ("https://bucket.s3.amazonaws.com/child.yaml", "not a local file"),
        ({"Fn::Sub": "${Bucket}/child.yaml"}, "not a local file"),
        ("absent.yaml", "no file absent.yaml"),
        ("../outside.yaml", "outside the project"),
        ("link.yaml", "outside the project"),
        (".env", "not YAML or JSON"),
        ("keys.json", "not a template"),
        ("macro.yaml", "transform Mine is not run"),
    ],
)
def test_what_is_no_template_of_the_project_is_named_and_the_user_can_choose_a_file(tmp_path, location, cause):
    write(tmp_path, {"outside.yaml": CHILD % "secret"})
    files = {"template.json": {"Resources": {"Store": nested(location)}}, "child.yaml": CHILD % "t"}
    files |= {".env": "A=secret", "keys.json": {"a": "secret"}, "macro.yaml": "Transform: Mine" + CHILD % "t"}
    write(folder := tmp_path / "app", files)
    (folder / "link.yaml").symlink_to(tmp_path / "outside.yaml")
    template = resolved(folder, {})
    (warning,) = template.warnings
    assert (cause in warning, "parameter Store" in warning, template.resources) == (True, True, {})
    assert "secret" not in load(folder).body
    assert list(resolved(folder, {}, {"Store": "child.yaml"}).resources) == ["StoreParts"]
    assert resolved(folder, {}, {"Store": ""}).warnings == []


def chain(levels, width):
    files = {
        f"{at}.json": {"Resources": {f"S{each}": nested(f"{at + 1}.json") for each in range(width)}}
        for at in range(levels)
    }
    return files | {"template.json": files["0.json"], f"{levels}.json": {"Resources": {"T": {"Type": TABLE}}}}


ECHO = {"Fn::GetAtt": "A.Outputs.Echo"}


@pytest.mark.parametrize(
    ("files", "cause"),
    [
        (chain(2, 1) | {"2.json": {"Resources": {"Up": nested("./1.json")}}}, "2.json:1: Up: .* circle"),
        (chain(11, 1), "more than 10 levels"),
        (chain(9, 9), "more than 500 in all"),
        (
            chain(1, 99) | {"1.json": {"Description": "x" * 900_000, "Resources": {"T": {"Type": TABLE}}}},
            "bytes in all",
        ),
        ({"template.json": {"Resources": {"A": nested("c.yaml", Name=ECHO)}}}, "Circular dependency"),
        ({"template.json": {"Resources": {"A": nested("c.yaml", Size="huge")}}}, "'A.Size' must be one of"),
    ],
)
def test_mistakes_in_nesting_are_errors(tmp_path, files, cause):
    with pytest.raises(TemplateError, match=cause):
        resolved(tmp_path, files | {"c.yaml": CHILD % "!Ref Name"})


def test_a_nested_table_that_cannot_be_made_here_is_skipped_with_the_remedy(tmp_path):
    files = {
        "template.json": {"Resources": {"A": nested("c.yaml", Name={"Ref": "Vpc"})}},
        "c.yaml": CHILD % "!Ref Name",
    }
    assert "parameter Vpc" in resolved(tmp_path, files).withheld["AParts"]
    taken = resolved(tmp_path, {}, {"Vpc": "v"}, tables={"v": LocalTable("", is_foreign=True)}.get)
    assert (taken.resources, "--adopt-tables" in taken.warnings[0]) == ({}, True)


MODEL = {
    "Parameters": {"ApiId": {"Type": "String"}, "Mode": {"Type": "String", "Default": "PAY_PER_REQUEST"}},
    "Conditions": {"OnDemand": {"Fn::Equals": [{"Ref": "Mode"}, "PAY_PER_REQUEST"]}},
    "Resources": {
        "PostTable": {
            "Type": "Custom::ImportedAmplifyDynamoDBTable",
            "Properties": {
                "ServiceToken": {"Fn::GetAtt": ["Manager", "Arn"]},
                "tableName": {"Fn::Sub": ["Post-${api}-NONE", {"api": {"Ref": "ApiId"}}]},
                "keySchema": [{"attributeName": "id", "KeyType": "HASH"}],
                "sseSpecification": {"sseEnabled": False},
                "provisionedThroughput": {"Fn::If": ["OnDemand", {"Ref": "AWS::NoValue"}, {"ReadCapacityUnits": 1}]},
                "timeToLiveSpecification": {"Fn::If": ["OnDemand", {"enabled": True}, {}]},
                "replaceTableUponGsiUpdate": True,
                "isImported": True,
            },
        },
        "Watch": trigger({"Fn::GetAtt": ["PostTable", "TableStreamArn"]}),
    },
}


@pytest.mark.parametrize("has_metadata", [True, False])
def test_amplifys_models_are_found_in_a_cloud_assembly(tmp_path, has_metadata):
    key = "ab" * 32
    url = {"Fn::Join": ["", ["https://s3.", {"Ref": "AWS::URLSuffix"}, f"/assets/{key}.json"]]}
    model = nested(url, ApiId={"Fn::GetAtt": ["Api", "ApiId"]})
    model["Metadata"] = {"aws:asset:path": "post.nested.template.json"} if has_metadata else {}
    resources = {"Api": {"Type": "AWS::AppSync::GraphQLApi"}, "PostNestedStackPostNestedStackResource0A1B2C3D": model}
    artifacts = {
        name: {"type": "aws:cloudformation:stack", "properties": {"templateFile": f"{name}.template.json"}}
        for name in ("web", "app")
    }
    files = {
        "manifest.json": {"artifacts": artifacts},
        "web.template.json": {"Resources": {"Site": {"Type": "AWS::S3::Bucket"}}},
        "app.template.json": {"Resources": resources},
        "app.assets.json": {"files": {key: {"source": {"path": "post.nested.template.json"}}}},
        "post.nested.template.json": MODEL,
    }
    template = resolved(tmp_path, {f".amplify/artifacts/cdk.out/{name}": each for name, each in files.items()})
    assert template.properties("PostPostTable", deployed) == {
        "TableName": "Post-shop-NONE",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "SSESpecification": {"SSEEnabled": False},
        "TimeToLiveSpecification": {"Enabled": True},
    }
    assert template.properties("PostWatch", deployed)["EventSourceArn"] == "PostPostTable.StreamArn"
    assert name_of(resolved(tmp_path, {}, {"Api.ApiId": "x1"}), "PostPostTable") == "Post-x1-NONE"


def test_the_models_of_amplifys_first_generation_are_in_the_folder_stacks(tmp_path):
    url = {"Fn::Join": ["/", ["https://s3.amazonaws.com", {"Ref": "S3DeploymentRootKey"}, "stacks", "Post.json"]]}
    files = {"template.json": {"Resources": {"Post": nested(url, ApiId="a")}}, "stacks/Post.json": MODEL}
    assert name_of(resolved(tmp_path, files), "PostPostTable") == "Post-a-NONE"


@pytest.mark.parametrize(
    ("kind", "properties", "remedy"),
    [
        ("AWS::Pipes::Pipe", {"Source": {"Fn::GetAtt": "T.StreamArn"}}, "trizone trigger run"),
        ("AWS::Pipes::Pipe", {"Source": {"Fn::GetAtt": "Queue.Arn"}}, None),
        ("Custom::AWS", {"Create": json.dumps({"service": "DynamoDB", "action": "putItem"})}, "trizone table import"),
        ("Custom::Filler", {"TableName": "t"}, "trizone table import"),
        ("Custom::LogRetention", {"RetentionInDays": 1}, None),
    ],
)
def test_skipped_resources_that_act_on_tables_are_named(tmp_path, kind, properties, remedy):
    child = {"Resources": {"Other": {"Type": kind, "Properties": properties}}}
    template = resolved(tmp_path, {"template.json": {"Resources": {"A": nested("c.json")}}, "c.json": child})
    assert [remedy in each for each in template.warnings] == ([True] if remedy else [])


def test_a_large_project_lists_only_the_skipped_resources_that_it_refers_to(tmp_path):
    child = {"Resources": {f"R{at}": {"Type": "AWS::AppSync::Resolver"} for at in range(450)} | {"T": {"Type": TABLE}}}
    child["Outputs"] = {"One": {"Value": {"Ref": "R1"}}}
    top = {"Resources": {name: nested("c.json") for name in "ABCDE"}}
    top["Outputs"] = {"One": {"Value": {"Fn::GetAtt": "B.Outputs.One"}}}
    template = resolved(tmp_path, {"template.json": top, "c.json": child})
    assert (len(template.resources), [each.logical_id for each in template.skipped]) == (5, ["BR1"])
