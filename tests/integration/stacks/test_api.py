"""CloudFormation's operations, their protocol and their permissions."""

import http.client
import json
import threading
from contextlib import closing
from types import SimpleNamespace
from urllib.parse import urlencode
from xml.etree import ElementTree

import boto3
import pytest

from tests.integration.stacks.driver import StackDriver, refusal
from tests.integration.threaded_services import ThreadedServices
from tests.support.samples.access import allow, policy
from tests.support.samples.stacks import table, template
from trizone.api.stacks import model, store
from trizone.cluster.security.credentials import KnownKey
from trizone.dynamo.access.user import User
from trizone.router.apis.cloudformation import descriptions, request
from trizone.router.stacks.calls import StackCalls

PLAIN = template(Orders=table())


def post(cluster, headers=None, **members):
    """The status and the parsed answer."""
    body = urlencode({"Version": "2010-05-15", **members})
    with closing(http.client.HTTPConnection(cluster.endpoint.removeprefix("http://"))) as connection:
        connection.request("POST", "/", body, {"content-type": "application/x-www-form-urlencoded", **(headers or {})})
        response = connection.getresponse()
        return response.status, ElementTree.fromstring(response.read())


def test_a_stack_is_created_described_updated_and_deleted(stack):
    api, name = stack.api, {"StackName": stack.name}
    text = "a <b> & c\r\n\u00e9"
    body = template(
        {"Description": text, "Outputs": {"Name": {"Value": {"Ref": "Orders"}}}},
        Orders=table(),
        Queue={"Type": "AWS::SQS::Queue"},
    )
    assert refusal(stack.describe) == ("ValidationError", f"Stack with id {stack.name} does not exist")
    stack.id = api.create_stack(**name, TemplateBody=body, ClientRequestToken="once", NotificationARNs=[])["StackId"]
    shown = stack.describe()
    assert (shown["StackStatus"], shown["Description"]) == ("CREATE_COMPLETE", text)  # at the first poll
    assert [each["OutputValue"] for each in shown["Outputs"]] == stack.tables()
    assert api.create_stack(**name, TemplateBody=body, ClientRequestToken="once")["StackId"] == stack.id
    assert refusal(api.create_stack, **name, TemplateBody=body)[0] == "AlreadyExistsException"
    assert refusal(api.delete_stack, **name, ClientRequestToken="once")[0] == "TokenAlreadyExistsException"
    assert refusal(api.update_stack, **name, UsePreviousTemplate=True)[1] == "No updates are to be performed."
    assert api.get_template(**name)["TemplateBody"] == json.loads(body)
    assert api.get_template_summary(**name)["ResourceTypes"] == ["AWS::DynamoDB::Table", "AWS::SQS::Queue"]
    listed = api.list_stack_resources(**name)["StackResourceSummaries"]
    described = api.describe_stack_resources(**name)["StackResources"]
    assert [each["ResourceStatus"] for each in listed + described] == ["CREATE_COMPLETE"] * 2
    api.update_termination_protection(**name, EnableTerminationProtection=True)
    assert "TerminationProtection" in refusal(stack.delete)[1]
    api.update_termination_protection(**name, EnableTerminationProtection=False)
    assert (stack.delete(), stack.tables()) == ("DELETE_COMPLETE", [])
    assert stack.id in [
        each["StackId"] for each in api.list_stacks(StackStatusFilter=["DELETE_COMPLETE"])["StackSummaries"]
    ]
    assert refusal(api.describe_stacks, **name)[0] == "ValidationError"


def test_a_change_set_tells_of_items_skipped_resources_and_errors(stack, cluster):
    stack.deploy(Orders=table(), Empty=table(), Wrong=table())
    stack.fill()
    plan = stack.plan(template(Orders=table("other"), Wrong=table(Colour="red"), Queue={"Type": "AWS::SQS::Queue"}))
    _, answer = post(cluster, Action="DescribeChangeSet", ChangeSetName=plan["ChangeSetId"])
    members = ("LogicalResourceId", "PolicyAction", "DeletesTable", "HasItems", "Error/{*}Path")
    assert [[each.findtext("{*}" + name) for name in members] for each in answer.iterfind(".//{*}ResourceChange")] == [
        ["Orders", "ReplaceAndDelete", "true", "true", None],
        ["Wrong", None, "false", None, '["Resources","Wrong","Properties","Colour"]'],
        ["Empty", "Delete", "true", "false", None],
    ]
    assert answer.findtext(".//{*}Skipped/{*}member/{*}LogicalResourceId") == "Queue"


def test_another_operation_makes_a_change_set_obsolete(stack):
    first, second = (stack.plan(PLAIN)["ChangeSetId"] for _ in range(2))
    stack.api.execute_change_set(ChangeSetName=first)
    assert refusal(stack.api.execute_change_set, ChangeSetName=second)[0] == "InvalidChangeSetStatus"
    assert stack.api.describe_change_set(ChangeSetName=first)["ExecutionStatus"] == "EXECUTE_COMPLETE"
    stack.api.delete_change_set(ChangeSetName=second)
    assert refusal(stack.api.describe_change_set, ChangeSetName=second)[0] == "ChangeSetNotFound"


def test_stacks_change_sets_and_events_are_bounded(stack, cluster, monkeypatch):
    for module, name, value in ((store, "CHANGE_SETS_KEPT", 2), (model, "EVENTS_KEPT", 3), (descriptions, "PAGE", 2)):
        monkeypatch.setattr(module, name, value)
    made = [stack.plan(PLAIN)["ChangeSetId"] for _ in range(3)]
    assert [each["ChangeSetId"] for each in stack.api.list_change_sets(StackName=stack.name)["Summaries"]] == made[1:]
    stack.deploy(Orders=table())
    pages = stack.api.get_paginator("describe_stack_events").paginate(StackName=stack.name)
    assert [[each["EventId"][-1] for each in page["StackEvents"]] for page in pages] == [["5", "4"], ["3"]]
    monkeypatch.setattr(store, "STACKS_MAX", 1)
    assert refusal(StackDriver(cluster).plan, body=PLAIN)[0] == "LimitExceededException"


def test_an_export_cannot_be_taken_or_deleted_while_it_is_imported(stack, cluster):
    exports, other = {"Outputs": {"Key": {"Value": "sku", "Export": {"Name": stack.name}}}}, StackDriver(cluster)
    stack.deploy(exports, Orders=table())
    assert {"ExportingStackId": stack.id, "Name": stack.name, "Value": "sku"} in stack.api.list_exports()["Exports"]
    assert "already exported" in refusal(other.deploy, sections=exports, Orders=table())[1]
    other.deploy(Orders=table({"Fn::ImportValue": stack.name}))
    assert other.table()["KeySchema"][0]["AttributeName"] == "sku"
    assert f"in use by {other.name}" in refusal(stack.delete)[1]
    assert f"in use by {other.name}" in refusal(stack.deploy, Orders=table())[1]
    assert other.delete() == stack.delete() == "DELETE_COMPLETE"


def test_values_with_noecho_are_never_shown(stack):
    secret = {"Ref": "Secret"}
    sections = {"Parameters": {"Secret": {"Type": "String", "NoEcho": True}}, "Outputs": {"Out": {"Value": secret}}}
    given = {"Parameters": [{"ParameterKey": "Secret", "ParameterValue": "hunter22"}]}
    previous = {"Parameters": [{"ParameterKey": "Secret", "UsePreviousValue": True}]}
    stack.deploy(sections, given, Orders=table())
    assert stack.deploy(sections, previous, Orders=table(BillingMode=secret)) == "UPDATE_ROLLBACK_COMPLETE"
    shown = (
        stack.describe(),
        stack.api.describe_stack_events(StackName=stack.name),
        stack.plan(template(sections, Orders=table()), **previous),
        refusal(stack.plan, body=template(sections, Orders=table({"Fn::ImportValue": secret})), **previous),
    )
    assert [("****" in str(each), "hunter22" in str(each)) for each in shown] == [(True, False)] * 4


def test_an_unused_secret_does_not_spoil_a_tables_name(stack):
    stack.deploy({"Parameters": {"Secret": {"Type": "String", "NoEcho": True, "Default": "Orders"}}}, Orders=table())
    assert [stack.physical()] == stack.tables()


@pytest.mark.parametrize(
    ("members", "text"),
    [
        ({"TemplateURL": "file:///nowhere"}, "Unsupported TemplateURL"),
        ({"TemplateBody": PLAIN, "RoleARN": "role"}, "Unsupported RoleARN"),
        ({"TemplateBody": PLAIN, "StackPolicyBody": "{}"}, "Unsupported StackPolicyBody"),
        ({"TemplateBody": PLAIN, "Parameters.member.1.ParameterKey": "Odd"}, "[Odd] do not exist"),
        ({"TemplateBody": PLAIN, "Parameters.member.x": "1"}, "malformed"),
        ({"TemplateBody": PLAIN, "DisableRollback": "maybe"}, "DisableRollback must be true or false"),
        ({"TemplateBody": PLAIN, "StackName": "<\x01>"}, "must satisfy"),
        ({"TemplateBody": b"\xff"}, "UTF-8"),
        ({"TemplateBody": "Resources: ["}, "line"),
        ({"TemplateBody": template(Orders=table(policies={"DeletionPolicy": "Snapshot"}))}, "DeletionPolicy"),
        ({f"Tags.member.{number}.Key": "k" for number in range(2_200)}, "too many members"),
        ({}, "TemplateBody"),
    ],
)
def test_a_bad_request_is_refused_by_name(cluster, members, text):
    status, answer = post(cluster, **{"Action": "CreateStack", "StackName": "refused", **members})
    assert (status, answer.findtext(".//{*}Code")) == (400, "ValidationError")
    assert text in answer.findtext(".//{*}Message")


def test_web_pages_and_unknown_actions_are_refused(cluster):
    assert post(cluster, {"origin": "http://localhost:3000"}, Action="ListStacks")[0] == 403
    assert post(cluster, Action="CreateStackSet")[1].findtext(".//{*}Code") == "InvalidAction"


def test_the_router_serves_others_while_it_parses_a_template(stack, monkeypatch):
    parse = request.parse

    def slow(text):
        served = threading.Thread(target=stack.dynamodb.list_tables)
        served.start()
        served.join(20)
        assert not served.is_alive()
        return parse(text)

    monkeypatch.setattr(request, "parse", slow)
    assert stack.api.validate_template(TemplateBody=PLAIN)["Parameters"] == []


def test_the_wait_for_an_operation_counts_as_held_on_purpose(stack, monkeypatch):
    invoke, contexts = StackCalls.invoke, []
    monkeypatch.setattr(StackCalls, "invoke", lambda self, *rest: contexts.append(self.context) or invoke(self, *rest))
    stack.deploy(Orders=table())
    assert contexts[0].held_s > 0


def test_a_stack_acts_with_its_callers_permissions(monkeypatch):
    def driver(key, secret):
        def client(service="dynamodb"):
            keys = {"aws_access_key_id": key, "aws_secret_access_key": secret}
            return boto3.client(service, "us-east-1", endpoint_url=site.client.meta.endpoint_url, **keys)

        return StackDriver(SimpleNamespace(client=client))

    allowed = policy(
        allow("cloudformation:*", "arn:aws:cloudformation:us-east-1:000000000000:stack/s*/*"),
        allow("dynamodb:CreateTable", "arn:aws:dynamodb:us-east-1:000000000000:table/s*"),
    )
    site = ThreadedServices(credentials=("any", "any"))
    user = KnownKey(User("app", 0.0, policies={"own": allowed}), "app", "secret")
    monkeypatch.setattr(site.services, "_known_keys", [*site.services._known_keys, user])
    with site:
        stack, admin = driver("app", "secret"), driver("any", "any")
        assert stack.deploy(Orders=table()) == "CREATE_COMPLETE"
        assert stack.deploy(Orders=table(), Other=table(TableName="closed")) == "UPDATE_ROLLBACK_COMPLETE"
        assert "dynamodb:CreateTable" in stack.reason
        assert (stack.delete(), "dynamodb:DeleteTable" in stack.reason) == ("DELETE_FAILED", True)
        admin.name = "closed"
        foreign = admin.plan(PLAIN)["ChangeSetId"]
        assert refusal(stack.api.execute_change_set, ChangeSetName=foreign)[0] == "AccessDenied"
        assert (
            refusal(stack.api.execute_change_set, ChangeSetName=foreign, StackName=stack.name)[0] == "ChangeSetNotFound"
        )
        assert refusal(stack.api.describe_stacks)[0] == "AccessDenied"
        assert refusal(driver("app", "wrong").describe)[0] == "SignatureDoesNotMatch"
