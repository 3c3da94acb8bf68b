"""One stack, driven through boto3."""

from uuid import uuid4

import pytest
from botocore.exceptions import ClientError

from tests.support.samples.stacks import template
from tests.support.waiting import eventually

ITEM = {"id": {"S": "kept"}}


class StackDriver:
    def __init__(self, cluster):
        self.name, self.id = f"s{uuid4().hex[:8]}", None
        self.api, self.dynamodb = cluster.client("cloudformation"), cluster.client()
        self._cluster = cluster

    def plan(self, body, **members):
        kind = "UPDATE" if self.id and self.describe()["StackStatus"] != "REVIEW_IN_PROGRESS" else "CREATE"
        made = self.api.create_change_set(
            StackName=self.name, ChangeSetName=f"c{uuid4().hex}", ChangeSetType=kind, TemplateBody=body, **members
        )
        self.id = made["StackId"]
        return self.api.describe_change_set(ChangeSetName=made["Id"])

    def deploy(self, sections=None, members=None, **resources):
        """The status afterwards, or "unchanged"."""
        plan = self.plan(template(sections, **resources), **(members or {}))
        if plan["Status"] == "FAILED":
            assert "didn't contain changes" in plan["StatusReason"]
            return "unchanged"
        self.api.execute_change_set(ChangeSetName=plan["ChangeSetId"])
        return self.status()

    def delete(self, **members):
        self.api.delete_stack(StackName=self.name, **members)
        return self.status()

    def describe(self):
        return self.api.describe_stacks(StackName=self.id or self.name)["Stacks"][0]

    def status(self):
        eventually(lambda: not self.describe()["StackStatus"].endswith("_IN_PROGRESS"))
        return self.describe()["StackStatus"]

    @property
    def reason(self):
        return self.describe().get("StackStatusReason", "")

    def physical(self, logical_id="Orders"):
        found = self.api.describe_stack_resource(StackName=self.name, LogicalResourceId=logical_id)
        return found["StackResourceDetail"]["PhysicalResourceId"]

    def table(self, logical_id="Orders"):
        return self.dynamodb.describe_table(TableName=self.physical(logical_id))["Table"]

    def tables(self):
        """Those whose names begin with the stack's."""
        return [name for name in self.dynamodb.list_tables()["TableNames"] if name.startswith(self.name)]

    def mappings(self):
        """The stream and the batch size of those on its tables."""
        found = self._cluster.client("lambda").list_event_source_mappings()["EventSourceMappings"]
        return [(each["EventSourceArn"], each["BatchSize"]) for each in found if self.name in each["EventSourceArn"]]

    def fill(self):
        self.dynamodb.put_item(TableName=(name := self.physical()), Item=ITEM)
        return name

    def items(self, name):
        return self.dynamodb.scan(TableName=name, ConsistentRead=True)["Items"]

    def keep_items(self):
        """Adds Trizone's own member to all further requests that have it."""
        for operation in ("ExecuteChangeSet", "UpdateStack", "DeleteStack"):
            event = f"before-call.cloudformation.{operation}"
            self.api.meta.events.register(event, lambda params, **_: params["body"].update(KeepItems="true"))


def refusal(call, **members):
    """The code and the message."""
    with pytest.raises(ClientError) as raised:
        call(**members)
    return raised.value.response["Error"]["Code"], raised.value.response["Error"]["Message"]
