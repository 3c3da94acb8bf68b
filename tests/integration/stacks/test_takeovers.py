"""A nested template that is deployed after its parent takes its resources over."""

import asyncio

import pytest

from tests.integration.stacks.driver import ITEM, StackDriver, refusal
from tests.support.samples.stacks import (
    STREAM,
    TTL,
    mapping,
    nested,
    scaling_policy,
    table,
    target,
    template,
    units,
    write,
)
from tests.support.strict import both_positions
from trizone import Cluster
from trizone.dynamo.errors import unavailable
from trizone.dynamo.strict import StrictRule
from trizone.router.stacks.operation import StackOperation

pytestmark = pytest.mark.extended


class Family:
    """A deployed parent that watches the table of its nested template, and a stack for that template by itself."""

    def __init__(self, cluster, folder, properties=STREAM, **more):
        self.parent = StackDriver(cluster)
        self.child = StackDriver(cluster)
        self.table = self.child.name
        self.resources = {"Orders": table(TableName=self.table, **properties), "Audit": mapping(), **more}
        output = {"Value": {"Fn::GetAtt": "Orders.StreamArn"}, "Export": {"Name": self.table}}
        self._sections = {"Outputs": {"Stream": output}}
        self._cluster = cluster
        self._folder = folder
        stream = {"Fn::GetAtt": ["Db", "Outputs.Stream"]}
        watch = mapping(EventSourceArn=stream, FunctionName="watch")
        top = template({"Outputs": {"Watched": {"Value": stream}}}, Db=nested("child.json"), Watch=watch)
        write(folder, {"template.json": top, "child.json": template(self._sections, **self.resources)})
        self.first = self.deploy_parent()
        self.parent.id = self.parent.describe()["StackId"]
        self.child.dynamodb.put_item(TableName=self.table, Item=ITEM)

    def deploy_parent(self, **options):
        return self._cluster.deploy(self._folder, self.parent.name, delete_items=True, **options)

    def deploy_child(self, **changed):
        """Deploy through CloudFormation's API, and return the status."""
        return self.child.deploy(self._sections, **self.resources | changed)

    def contents(self):
        """Return the table's items and the number of its mappings."""
        return self.child.items(self.table), len(self.child.mappings())


@pytest.fixture
def family(cluster, tmp_path):
    return Family(cluster, tmp_path)


@pytest.mark.rotating_repeats
@both_positions(StrictRule.NESTED_RESOURCE_TWICE)
def test_a_child_deploys_after_its_parent_unless_strict(request, tmp_path, strict):
    cluster = request.getfixturevalue("strict_cluster" if strict else "cluster")
    family = Family(cluster, tmp_path)
    if strict:
        with pytest.raises(ValueError, match=f"is DbOrders of the stack {family.parent.name}. .* empty parameter"):
            cluster.deploy(tmp_path / "child.json", family.child.name)
        family.deploy_parent(parameters={"Db": ""})
    child = cluster.deploy(tmp_path / "child.json", family.child.name)
    assert child.tables == {"Orders": family.table}
    assert any("takes over DbOrders, DbAudit, the export" in each for each in child.warnings) != strict


def test_nothing_is_taken_over_with_auth(tmp_path):
    with Cluster(credentials=("any", "any")) as cluster:
        family = Family(cluster, tmp_path)
        assert (family.deploy_child(), family.deploy_parent().changed) == ("ROLLBACK_COMPLETE", False)


@pytest.mark.parametrize("is_redeployed", [pytest.param(False, marks=pytest.mark.slow), True])
def test_the_parent_neither_changes_nor_deletes_what_was_taken_over(family, is_redeployed):
    uuid = family.parent.physical("DbAudit")
    assert (family.deploy_child(), family.child.physical("Audit")) == ("CREATE_COMPLETE", uuid)
    if is_redeployed:
        again = family.deploy_parent()
        assert (again.changed, again.tables, again.outputs["Watched"]) == (False, {}, family.first.outputs["Watched"])
    assert (family.parent.delete(), family.contents()) == ("DELETE_COMPLETE", ([ITEM], 1))
    assert family.deploy_child() == "unchanged"
    assert (family.child.delete(), family.child.tables()) == ("DELETE_COMPLETE", [])


def test_auto_scaling_moves_with_its_table(cluster, tmp_path):
    family = Family(cluster, tmp_path, STREAM | units(2, 2), Target=target(), Policy=scaling_policy())
    assert family.deploy_child() == "CREATE_COMPLETE"
    assert (family.deploy_parent().changed, family.parent.delete()) == (False, "DELETE_COMPLETE")
    assert family.deploy_child() == "unchanged"


def test_a_mapping_moves_without_its_table(family):
    assert family.child.deploy(Audit=mapping(EventSourceArn=family.first.outputs["Watched"])) == "CREATE_COMPLETE"
    again = family.deploy_parent()
    assert (again.tables, list(again.skipped), family.contents()) == (family.first.tables, ["DbAudit"], ([ITEM], 2))


@pytest.mark.rotating
def test_an_export_moves_unless_another_stack_imports_another_value(family, cluster):
    sections = {"Outputs": {"Other": {"Value": "other", "Export": {"Name": family.table}}}}
    importer = StackDriver(cluster)
    importer.deploy(Reader=mapping(EventSourceArn={"Fn::ImportValue": family.table}, FunctionName="reader"))
    assert "is in use by" in refusal(family.child.deploy, sections=sections, Own=table())[1]
    importer.delete()
    assert (family.child.deploy(sections, Own=table()), family.deploy_parent().changed) == ("CREATE_COMPLETE", False)


def test_the_parent_follows_a_stream_that_the_takeover_replaced_and_keeps_its_waiting_records(family, cluster):
    waiting = family.parent.physical("DbAudit")
    orders = table(TableName=family.table, StreamSpecification={"StreamViewType": "NEW_IMAGE"})
    assert family.deploy_child(Orders=orders) == "CREATE_COMPLETE"
    describe = cluster.client("lambda").get_event_source_mapping
    stream = family.child.table()["LatestStreamArn"]
    for _ in range(2):
        assert "DbAudit" in family.deploy_parent().skipped
        assert describe(UUID=family.parent.physical("Watch"))["EventSourceArn"] == stream
        assert describe(UUID=waiting)["EventSourceArn"] == family.first.outputs["Watched"]


@pytest.mark.extended_once
@pytest.mark.parametrize("policy", ["Delete", "Retain"])
def test_a_takeover_warns_if_it_ends_the_retention_of_a_table(stack, cluster, tmp_path, policy):
    parent = template(Db=nested("child.json") | {"DeletionPolicy": "Retain"})
    child = template(Orders=table(TableName=stack.name) | {"DeletionPolicy": policy})
    write(tmp_path, {"template.json": parent, "child.json": child})
    cluster.deploy(tmp_path, f"{stack.name}-parent")
    warnings = cluster.deploy(tmp_path / "child.json", stack.name).warnings
    assert any("no longer retained" in each for each in warnings) == (policy == "Delete")


@pytest.mark.rotating
def test_create_table_and_a_third_stack_are_refused(family, cluster):
    request = {name: value for name, value in table(TableName=family.table)["Properties"].items() if value}
    assert refusal(family.child.dynamodb.create_table, **request)[0] == "ResourceInUseException"
    family.deploy_child()
    assert StackDriver(cluster).deploy(**family.resources) == "ROLLBACK_COMPLETE"


def test_the_parents_own_resource_is_not_taken_over(family):
    assert family.deploy_child(Watch=mapping(FunctionName="watch")) == "ROLLBACK_COMPLETE"
    assert family.parent.physical("Watch") in family.child.reason


@pytest.mark.parametrize(
    ("key", "cause"), [("id", "refused"), pytest.param("sku", "KeySchema", marks=pytest.mark.slow)]
)
def test_after_a_failure_the_parent_keeps_everything(family, refuse, key, cause):
    refuse("UpdateTimeToLive")
    orders = table(key, TableName=family.table, **STREAM, **TTL)
    assert family.deploy_child(Orders=orders, Audit=mapping(BatchSize=5)) == "ROLLBACK_COMPLETE"
    assert (cause in family.child.reason, family.child.delete()) == (True, "DELETE_COMPLETE")
    assert (family.deploy_parent().tables, family.contents()) == (family.first.tables, ([ITEM], 2))
    assert [size for _, size in family.child.mappings()] == [100, 100]


@pytest.mark.slow
@pytest.mark.parametrize("has_parent_forgotten", [False, True])
def test_the_next_deployment_finishes_an_interrupted_takeover(family, monkeypatch, has_parent_forgotten):
    take_over = StackOperation.take_over

    async def interrupted(operation, parts):
        if has_parent_forgotten:
            await take_over(operation, parts)
        raise unavailable("The router stops.")

    with monkeypatch.context() as patch:
        patch.setattr(StackOperation, "take_over", interrupted)
        assert family.deploy_child() == "CREATE_FAILED"
    assert family.deploy_child() == "UPDATE_COMPLETE"
    assert (family.parent.delete(), family.contents()) == ("DELETE_COMPLETE", ([ITEM], 1))


@pytest.mark.rotating
def test_a_takeover_fails_if_the_parent_is_deleted_meanwhile(family, monkeypatch):
    take_over = StackOperation.take_over

    async def late(operation, parts):
        await asyncio.to_thread(family.parent.delete)
        await take_over(operation, parts)

    monkeypatch.setattr(StackOperation, "take_over", late)
    assert family.deploy_child().startswith("ROLLBACK")
    assert ("deleted meanwhile" in family.child.reason, family.child.delete()) == (True, "DELETE_COMPLETE")


@pytest.mark.slow
def test_a_replica_moves_with_its_table(tmp_path):
    replica = {"Type": "Custom::DynamoDBReplica", "Properties": {"TableName": {"Ref": "Orders"}, "Region": "eu-west-1"}}
    with Cluster(other_regions=["eu-west-1"], lazy_partitions=False) as cluster:
        family = Family(cluster, tmp_path, Replica=replica)
        assert family.deploy_child() == "CREATE_COMPLETE"
        assert (family.deploy_parent().changed, family.parent.delete()) == (False, "DELETE_COMPLETE")
        assert [each["RegionName"] for each in family.child.table()["Replicas"]] == ["eu-west-1"]
