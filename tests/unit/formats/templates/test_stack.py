"""Resolving a template: functions, parameters, unknown values, dependencies, loops and SAM."""

import json
from contextlib import nullcontext

import pytest

from trizone.formats.templates.stack import PENDING, StackScope, StackTemplate, TemplateError, all_pending, parse

SCOPE = StackScope("shop", "eu-west-1", "111122223333")
AROUND = """
Parameters:
  Stage: {Type: String, Default: dev, AllowedValues: [dev, prod]}
  Size: {Type: Number, Default: 5, MinValue: 1, MaxValue: 9}
  Zones: {Type: CommaDelimitedList, Default: "a, b"}
  Secret: {Type: String, NoEcho: true, AllowedPattern: "[a-z]+", MaxLength: 8}
  Stored: {Type: "AWS::SSM::Parameter::Value<String>", Default: /path}
Mappings: {Sizes: {dev: {read: 2}}}
Conditions:
  Prod: !Equals [!Ref Stage, prod]
  Five: !And [!Not [!Condition Prod], !Equals [!Ref Size, "5"]]
  Decided: !Or [!Equals [!Ref Secret, x], !Condition Five]
  Circle: !Not [!Condition Circle]
Resources:
  Queue: {Type: AWS::SQS::Queue, Properties: {QueueName: !Ref Nowhere}}
  Work: {Type: AWS::Lambda::Function}
  Live: {Type: AWS::Lambda::Alias, Properties: {FunctionName: !Ref Work, Name: live}}
  Absent: {Type: AWS::DynamoDB::Table, Condition: Prod}
  Orders:
    Type: AWS::DynamoDB::Table
    Properties:
      """


def stack(text, parameters=None):
    return StackTemplate(parse(text, "t.yaml"), SCOPE, parameters, {"shared": "exported"}.get)


def orders(properties, parameters=None):
    return stack(AROUND + properties, parameters).properties("Orders", all_pending)


@pytest.mark.parametrize(
    ("written", "value"),
    [
        ("!Ref Size", 5),
        ("!Sub '${AWS::StackName}-${Stage}-${!Kept}'", "shop-dev-${Kept}"),
        ("!Sub ['${a}${Size}', {a: !Ref 'AWS::Region', unused: !Ref Secret}]", "eu-west-15"),
        ("!Join ['-', !Ref Zones]", "a-b"),
        ("!Join ['-', [a, !Ref 'AWS::NoValue', true, 1]]", "a-true-1"),
        ("!Select [1, !Split ['/', a/b]]", "b"),
        ("!Select ['0', [a, !Ref Secret]]", "a"),
        ("!Select [0, !GetAZs '']", "eu-west-1a"),
        ("!If [Prod, !Ref Secret, b]", "b"),
        ("!If [Decided, a, b]", "a"),
        ("!FindInMap [Sizes, !Ref Stage, read]", 2),
        ("!FindInMap [Sizes, prod, read, {DefaultValue: 7}]", 7),
        ("!Base64 abc", "YWJj"),
        ("!ImportValue shared", "exported"),
        ("{'Fn::Length': !Ref Zones}", 2),
        ("!ToJsonString {a: [!Ref Stage]}", '{"a":["dev"]}'),
        ("!Ref Live", "arn:aws:lambda:eu-west-1:111122223333:function:shop-Work:live"),
        ("[!If [Prod, a, !Ref 'AWS::NoValue']]", None),
        ("[]", []),
    ],
)
def test_functions(written, value):
    assert orders(f"X: {written}").get("X") == value


@pytest.mark.parametrize(
    ("written", "name"),
    [
        ("!GetAtt Queue.Arn", "Queue.Arn"),
        ("!Sub '${Queue}'", "Queue"),
        ("!ImportValue other", "other"),
        ("!Ref Secret", "Secret"),
        ("!Ref Stored", "Stored"),
        ("'{{resolve:ssm:/a/b}}'", "/a/b"),
        ("!Join ['', ['{{resolve:ssm:/', !Ref Stage, '}}']]", "/dev"),
    ],
)
def test_an_unknown_value_is_named_and_a_parameter_stands_in(written, name):
    with pytest.raises(TemplateError, match=f"^t.yaml:22: Orders.Properties.TableName.* the parameter {name}.$"):
        orders(f"TableName: {written}")
    template = stack(f"{AROUND}TableName: {written}", {name: "given", "Typo": "x"})
    assert template.properties("Orders", all_pending) == {"TableName": "given"}
    assert template.unused == ["Typo"]


def test_values_that_do_not_matter_here_block_no_table():
    template = stack(
        AROUND + "{SSESpecification: !If [Five, {KMSMasterKeyId: !ImportValue key}, {}], "
        "KinesisStreamSpecification: {StreamArn: !GetAtt Queue.Arn}, "
        "Tags: [{Key: a, Value: !Ref Queue}, {Key: b, Value: c}]}\n"
        "Outputs: {Url: {Value: !Ref Queue}, All: {Value: !Ref Zones}, "
        "Name: {Value: !Sub 'x${Orders}', Export: {Name: !Ref Stage}}}"
    )
    assert template.properties("Orders", all_pending) == {
        "SSESpecification": {"KMSMasterKeyId": "alias/key"},
        "KinesisStreamSpecification": {"StreamArn": "arn:aws:kinesis:eu-west-1:111122223333:stream/Queue"},
        "Tags": [{"Key": "b", "Value": "c"}],
    }
    assert len(template.warnings) == 3
    known, left_out = template.outputs(lambda name, attribute: name + attribute)
    assert (known, list(left_out)) == ([("Name", "xOrdersRef", "", "dev")], ["Url", "All"])
    assert template.outputs(all_pending)[0][0].value is PENDING
    assert [each.logical_id for each in template.skipped] == ["Queue", "Work", "Live"]


@pytest.mark.parametrize(
    ("written", "given", "reason"),
    [
        ("1", {"Stage": "test"}, "t.yaml:3: .*AllowedValues"),
        ("1", {"Size": "10"}, "not greater than 9"),
        ("1", {"Size": "nan"}, "must be a number"),
        ("1", {"Secret": "hunter2"}, r"must match pattern \[a-z\]\+$"),
        ("1", {"Secret": "a" * 9}, "at most 8"),
        ("!If [Circle, a, b]", {}, r"Circular dependency between conditions: \[Circle\].*Orders needs it"),
        ("!Ref Orders", {}, r"Circular dependency between resources: \[Orders\]"),
        ("!Ref Absent", {}, "condition is false"),
        ("!Select [2, !Ref Zones]", {}, "nonexistent value at index 2"),
        ("!FindInMap [Sizes, a, b]", {}, "Sizes::a::b"),
        ("!Join [a]", {}, "takes a delimiter and a list"),
        ("!Transform {Name: 'AWS::Include'}", {}, "Fn::Transform is not run"),
        ("!Sub ['${a}${a}${a}${a}', {a: " * 18 + "x" + "}]" * 18, {}, "too much work"),
    ],
)
def test_refusals(written, given, reason):
    with pytest.raises(TemplateError, match=reason):
        orders(f"X: {written}", given)


@pytest.mark.parametrize(
    ("pattern", "text", "accepted"),
    [
        (r"^[a-c]\w{1,3}$", "ab1", True),
        (r"^[a-c]\w{1,3}$", "aé", False),
        ("(dev|prod)(-[0-9]+)?", "dev-", False),
        ("(?!ab).*", "abc", False),
        (r"\p{Alpha}+", "1", True),
        ("(a+)+b", "a" * 100, True),
        ("(?x)(a+) +b", "a" * 100, True),
        ("a*" * 20 + "b", "a" * 100, True),
        ("(a|a)" * 60 + "b", "a" * 60, True),
    ],
)
def test_a_pattern_is_checked_unless_it_could_take_long(pattern, text, accepted):
    declared = {"P": {"Type": "String", "AllowedPattern": pattern}}
    body = json.dumps({"Parameters": declared, "Resources": {"Q": {"Type": "AWS::SQS::Queue"}}})
    with nullcontext() if accepted else pytest.raises(TemplateError, match="must match pattern"):
        stack(body, {"P": text})


@pytest.mark.parametrize(
    "written",
    [
        "!ImportValue {'Fn::Select': [0, !Split [x, !Ref Secret]]}",
        "!FindInMap [Sizes, !Ref Secret, read]",
        "!Sub '{{resolve:ssm:${Secret}}}'",
    ],
)
def test_no_message_has_a_name_made_from_a_secret(written):
    with pytest.raises(TemplateError, match=r"^t.yaml:22: Orders.*NoEcho") as raised:
        orders(f"TableName: {written}", {"Secret": "plumxfig"})
    warnings = stack(f"{AROUND}SSESpecification:\n        KMSMasterKeyId: {written}", {"Secret": "plumxfig"}).warnings
    assert warnings
    assert "plum" not in f"{raised.value}{warnings}"


@pytest.mark.parametrize(
    ("rest", "reason"),
    [
        ("Other: {Type: AWS::DynamoDB::Table}", r"4: Other: Invalid template property or properties \[Other\]"),
        ("Resources: {Q: {Type: AWS::SQS::Queue}}", "4: Resources: .*line 1, whose table would be lost"),
        ("    Deletionpolicy: Retain", "4: Orders.Deletionpolicy: Invalid template resource property"),
        ("    DeletionPolicy:", "4: Orders.DeletionPolicy: .*must be one of"),
        ("    Fn::Transform: {Name: Keys}", "4: Orders.Fn::Transform: Invalid"),
        ("  Q: {Type: AWS::SQS::Queue, T: {Type: AWS::DynamoDB::Table}}", "4: Q.T: Invalid"),
    ],
)
def test_a_misplaced_part_is_not_ignored(rest, reason):
    with pytest.raises(TemplateError, match=f"^t.yaml:{reason}"):
        stack(f"Resources:\n  Orders:\n    Type: AWS::DynamoDB::Table\n{rest}")


@pytest.mark.parametrize(
    "rest", ["Transform: Tables", "  Fn::Transform: {Name: Tables}", "  T: !Transform {Name: Tables}"]
)
def test_a_macro_is_passed_over_only_on_request(rest):
    text = f"Resources:\n  Orders: {{Type: AWS::DynamoDB::Table}}\n{rest}"
    with pytest.raises(TemplateError, match=r"^t.yaml:3: .*give the parameter Tables an empty value"):
        stack(text)
    template = stack(text, {"Tables": ""})
    assert (list(template.resources), template.unused, len(template.warnings)) == (["Orders"], [], 1)


def test_a_property_without_a_value_and_a_nested_stack_give_warnings():
    template = stack(AROUND + "TableName:\n  Inner: {Type: AWS::CloudFormation::Stack}")
    assert sorted(each.split(": ")[1] for each in template.warnings) == ["Inner", "Orders.Properties.TableName"]


def test_dependencies_pass_through_skipped_resources_and_other_services_are_skipped():
    template = stack("""
Resources:
  Policy: {Type: AWS::ApplicationAutoScaling::ScalingPolicy, Properties: {ScalingTargetId: !Ref Target}}
  Target:
    Type: AWS::ApplicationAutoScaling::ScalableTarget
    Properties: {ServiceNamespace: dynamodb, RoleARN: !GetAtt Role.Arn}
  Role: {Type: AWS::IAM::Role, Properties: {Path: !Sub '${Orders.Arn}'}}
  Orders: {Type: AWS::DynamoDB::Table, DeletionPolicy: Retain}
  Tasks: {Type: AWS::ApplicationAutoScaling::ScalableTarget, Properties: {ServiceNamespace: ecs}}
  More: {Type: AWS::ApplicationAutoScaling::ScalingPolicy, Properties: {ScalingTargetId: !Ref Tasks}}
  Far: {Type: AWS::Lambda::EventSourceMapping, Properties: {EventSourceArn: !ImportValue stream}}
  Inner: {Type: AWS::CloudFormation::Stack}
""")
    assert [(each.logical_id, each.depends_on, each.deletion_policy) for each in template.resources.values()] == [
        ("Orders", (), "Retain"),
        ("Target", ("Orders",), "Delete"),
        ("Policy", ("Target",), "Delete"),
    ]
    notes = {each.logical_id: bool(each.note) for each in template.skipped}
    assert notes == {"Role": False, "Tasks": False, "More": False, "Far": True, "Inner": True}


def test_loops_nest_and_fill_keys_references_and_substitutions():
    template = stack("""
Transform: AWS::LanguageExtensions
Parameters: {Names: {Type: CommaDelimitedList, Default: "a-1,b"}}
Resources:
  Fn::ForEach::Outer:
    - Name
    - !Ref Names
    - Fn::ForEach::Inner:
        - N
        - [1]
        - T&{Name}${N}: {Type: AWS::DynamoDB::Table, Properties: {TableName: !Sub '${Name}.${N}', X: !Ref Name}}
""")
    assert {name: template.properties(name, all_pending) for name in template.resources} == {
        "Ta11": {"TableName": "a-1.1", "X": "a-1"},
        "Tb1": {"TableName": "b.1", "X": "b"},
    }


def test_loops_cannot_multiply_without_bound():
    body = {}
    for _ in range(6):
        body = {"Fn::ForEach::L": ["N", list(range(100)), body]}
    with pytest.raises(TemplateError, match="too much work"):
        stack(json.dumps({"Transform": "AWS::LanguageExtensions", "Resources": body}))


def test_sam_tables_and_events_become_plain_resources():
    template = stack("""
Globals: {SimpleTable: {SSESpecification: {SSEEnabled: true}}, Function: {AutoPublishAlias: live}}
Resources:
  Simple: {Type: AWS::Serverless::SimpleTable, Properties: {PrimaryKey: {Name: n, Type: Number}, Tags: {a: b}}}
  Work:
    Type: AWS::Serverless::Function
    Properties:
      FunctionName: work
      Events:
        Web: {Type: Api}
        Changes: {Type: DynamoDB, Properties: {Stream: !GetAtt Simple.StreamArn, StartingPosition: LATEST}}
""")
    assert template.properties("Simple", all_pending) == {
        "AttributeDefinitions": [{"AttributeName": "n", "AttributeType": "N"}],
        "KeySchema": [{"AttributeName": "n", "KeyType": "HASH"}],
        "BillingMode": "PAY_PER_REQUEST",
        "SSESpecification": {"SSEEnabled": True},
        "Tags": [{"Key": "a", "Value": "b"}],
    }
    assert template.properties("WorkChanges", all_pending) == {
        "EventSourceArn": PENDING,
        "StartingPosition": "LATEST",
        "FunctionName": "arn:aws:lambda:eu-west-1:111122223333:function:work:live",
    }
    assert str(template.error("No.", "WorkChanges", "BatchSize")) == "t.yaml:11: WorkChanges.Properties.BatchSize: No."


@pytest.mark.parametrize(
    ("resource", "reason"),
    [
        ("{Type: AWS::DynamoDb::Table}", "write AWS::DynamoDB::Table"),
        (
            "{Type: AWS::Serverless::Function, Properties: {Events: {E: {Type: dynamodb, Properties: {Stream: s}}}}}",
            "one of DynamoDB",
        ),
    ],
)
def test_a_misspelt_type_is_not_skipped(resource, reason):
    with pytest.raises(TemplateError, match=reason):
        stack(f"Resources: {{A: {resource}}}")


def test_a_table_whose_import_is_unknown_is_lacking():
    source = {"S3BucketSource": {"S3Bucket": {"Fn::ImportValue": "bucket"}}}
    table = {"Type": "AWS::DynamoDB::Table", "Properties": {"ImportSourceSpecification": source}}
    (lack,) = StackTemplate(parse(json.dumps({"Resources": {"Orders": table}})), SCOPE).lacking
    assert "would lack the items to import" in lack
