"""A stack adopts existing tables only when it is asked to, and a failed adoption never deletes one."""

import asyncio
import json

import pytest

from tests.integration.stacks.driver import ITEM, StackDriver, refusal
from tests.support.samples.stacks import (
    RECOVERY,
    STREAM,
    TTL,
    global_table,
    index,
    mapping,
    scaling_policy,
    table,
    template,
    units,
)
from trizone.__main__ import main, parser
from trizone.cli.stacks.actions import source_of
from trizone.cli.stacks.commands import template_argv
from trizone.router.stacks.deployment import StackDeployment

pytestmark = pytest.mark.extended

ADOPT = {"ImportExistingResources": True}
SUFFIX = "-Orders-0123456789AB"


def existing(stack, suffix=SUFFIX, **properties):
    """Create a table with an item outside the stack, as a restore does."""
    request = table(TableName=(name := stack.name + suffix), **properties)["Properties"]
    stack.dynamodb.create_table(**{member: value for member, value in request.items() if value})
    stack.dynamodb.put_item(TableName=name, Item=ITEM)
    return name


@pytest.mark.rotating
@pytest.mark.parametrize("is_named", [True, False])
def test_a_table_is_adopted_only_with_the_option(stack, cluster, tmp_path, capsys, is_named):
    def run(*words):
        return main(["stack", *map(str, words), "--endpoint", cluster.endpoint]), "".join(capsys.readouterr())

    name = existing(stack, "" if is_named else SUFFIX)
    orders = table(indexes=["one"], **STREAM, **({"TableName": name} if is_named else {}))
    (file := tmp_path / f"{stack.name}.json").write_text(template(Orders=orders, Audit=mapping()))
    code, text = run("deploy", file, "--env")
    assert (code, "--adopt-tables" in text, "delete" in text, stack.tables()) == (1, True, False, [name])
    assert run("plan", file, "--adopt-tables")[1].splitlines()[1].split()[:2] == ["adopt", "Orders"]
    code, text = run("deploy", file, "--env", "--adopt-tables")
    assert (code, f"TABLE_ORDERS={name}\n" in text, stack.items(name)) == (0, True, [ITEM])
    assert stack.mappings() == [(stack.table()["LatestStreamArn"], 100)]
    assert [each["IndexName"] for each in stack.table()["GlobalSecondaryIndexes"]] == ["one"]
    assert not cluster.deploy(file).changed
    assert (run("delete", stack.name, "--delete-items")[0], stack.tables()) == (0, [])


def test_up_passes_the_option_on(tmp_path):
    arguments = parser().parse_args(["up", "--stack", str(tmp_path), "--adopt-tables"])
    assert (template_argv(arguments)[1:], source_of(arguments).adopt_tables) == (["--adopt-tables"], True)


@pytest.mark.parametrize("kind", [table, global_table])
def test_what_the_template_does_not_mention_stays(stack, kind):
    name = existing(stack, indexes=["own"], DeletionProtectionEnabled=True, Tags=[{"Key": "own", "Value": "x"}])
    arn = stack.dynamodb.describe_table(TableName=name)["Table"]["TableArn"]
    deny = {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:DeleteItem", "Resource": "*"}
    stack.dynamodb.put_resource_policy(ResourceArn=arn, Policy=json.dumps({"Statement": [deny]}))
    stack.dynamodb.update_continuous_backups(TableName=name, **RECOVERY)
    assert stack.plan(template(Orders=kind()), **ADOPT)["Changes"][0]["ResourceChange"]["Action"] == "Import"
    assert stack.deploy(None, ADOPT | {"Tags": [{"Key": "a", "Value": "1"}]}, Orders=kind()) == "CREATE_COMPLETE"
    assert (stack.table()["DeletionProtectionEnabled"], len(stack.table()["GlobalSecondaryIndexes"])) == (True, 1)
    assert len(stack.dynamodb.list_tags_of_resource(ResourceArn=arn)["Tags"]) == 2
    assert "Deny" in stack.dynamodb.get_resource_policy(ResourceArn=arn)["Policy"]
    assert "RecoveryPeriodInDays" in str(stack.dynamodb.describe_continuous_backups(TableName=name))


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("on_failure", ["ROLLBACK", "DELETE", "DO_NOTHING"])
def test_a_failed_adoption_never_deletes_the_table(stack, refuse, on_failure):
    name = existing(stack)
    refuse("UpdateTimeToLive")
    status = stack.deploy(None, ADOPT | {"OnStackFailure": on_failure}, Orders=table(**TTL, **STREAM), New=table())
    assert status == {"ROLLBACK": "ROLLBACK_COMPLETE", "DELETE": "DELETE_COMPLETE"}.get(on_failure, "CREATE_FAILED")
    shown = stack.dynamodb.describe_table(TableName=name)["Table"]
    assert ("StreamSpecification" in shown) == (on_failure == "DO_NOTHING")
    assert (stack.delete(), stack.tables(), stack.items(name)) == ("DELETE_COMPLETE", [name], [ITEM])
    stack.id = None
    assert (stack.deploy(Orders=table()), stack.tables()) == ("ROLLBACK_COMPLETE", [name])


@pytest.mark.parametrize("then", [{"Other": table()}, {"Orders": table("sku")}], ids=["removed", "replaced"])
def test_an_update_keeps_the_table_of_an_unfinished_adoption(stack, refuse, then):
    name = existing(stack)
    refuse("UpdateTimeToLive")
    stack.deploy(None, ADOPT | {"OnStackFailure": "DO_NOTHING"}, Orders=table(**TTL))
    assert (stack.deploy(**then), stack.items(name)) == ("UPDATE_COMPLETE", [ITEM])


def test_a_table_that_was_made_again_outside_the_stack_is_left_alone_until_it_is_adopted(stack, refuse):
    resources = {"Orders": table(**STREAM), "Audit": mapping()}
    stack.deploy(**resources)
    stack.dynamodb.delete_table(TableName=stack.physical())
    name = existing(stack, stack.physical().removeprefix(stack.name))
    for orders in (table(**STREAM), table("sku", **STREAM)):
        assert (stack.deploy(**resources | {"Orders": orders}), stack.tables()) == ("UPDATE_ROLLBACK_COMPLETE", [name])
    refuse("CreateEventSourceMapping")
    assert (stack.deploy(None, ADOPT, **resources), stack.items(name)) == ("UPDATE_ROLLBACK_COMPLETE", [ITEM])
    assert (stack.deploy(None, ADOPT, **resources), stack.physical()) == ("UPDATE_COMPLETE", name)
    assert stack.mappings() == [(stack.table()["LatestStreamArn"], 100)]


def test_a_replacement_adopts_the_table_of_its_new_name(stack, refuse):
    stack.deploy(Orders=table())
    old, name = stack.fill(), existing(stack, "-restored")
    refuse("UpdateTimeToLive")
    assert stack.deploy(None, ADOPT, Orders=table(TableName=name, **TTL)) == "UPDATE_ROLLBACK_COMPLETE"
    assert (stack.physical(), stack.items(old), stack.items(name)) == (old, [ITEM], [ITEM])
    assert stack.deploy(Orders=table()) == "unchanged"
    assert (stack.deploy(None, ADOPT, Orders=table(TableName=name)), stack.tables()) == ("UPDATE_COMPLETE", [name])


def test_a_retained_table_only_gives_a_warning(stack, cluster, tmp_path):
    (file := tmp_path / f"{stack.name}.json").write_text(template(Orders=table(policies={"DeletionPolicy": "Retain"})))
    retained = cluster.deploy(file).tables["Orders"]
    stack.api.delete_stack(StackName=stack.name)
    assert cluster.deploy(file, adopt_tables=True).tables["Orders"] == retained
    stack.api.delete_stack(StackName=stack.name)
    (warning,) = cluster.deploy(file).warnings
    assert (retained in warning, "--adopt-tables" in warning, len(stack.tables())) == (True, True, 2)


def test_a_retained_table_gives_a_warning_after_its_stack_is_forgotten(stack, cluster, tmp_path, monkeypatch):
    for module in ("api.stacks.store", "router.apis.cloudformation.request"):
        monkeypatch.setattr(f"trizone.{module}.DELETED_KEPT", 1)
    (file := tmp_path / f"{stack.name}.json").write_text(template(Orders=table(policies={"DeletionPolicy": "Retain"})))
    retained = cluster.deploy(file).tables["Orders"]
    stack.api.delete_stack(StackName=stack.name)
    (later := StackDriver(cluster)).deploy(Orders=table())
    later.delete()
    (warning,) = cluster.deploy(file).warnings
    assert retained in warning


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("orders", "text"),
    [
        (table("sku"), "in KeySchema"),
        (table(key_type="N"), "in AttributeDefinitions"),
        (table(indexes=["one"], GlobalSecondaryIndexes=[index("one", "KEYS_ONLY")]), "in GlobalSecondaryIndexes"),
    ],
)
def test_a_table_of_another_shape_is_not_adopted(stack, orders, text):
    name = existing(stack, indexes=["one"])
    assert (stack.deploy(None, ADOPT, Orders=orders), stack.tables()) == ("ROLLBACK_COMPLETE", [name])
    assert text in stack.reason


def test_neither_another_stacks_table_nor_one_of_several_is_adopted(stack, cluster):
    (owner := StackDriver(cluster)).deploy(Orders=table())
    stack.deploy(Plain=table())
    stack.deploy(None, ADOPT, Orders=table(TableName=owner.physical()))
    assert f"belongs to the stack {owner.name}" in stack.reason
    names = [existing(stack), existing(stack, "-Orders-BA9876543210")]
    assert stack.deploy(None, ADOPT, Orders=table()) == "UPDATE_ROLLBACK_COMPLETE"
    assert ", ".join(names) in stack.reason


def test_a_change_set_adopts_only_the_table_that_it_has_shown(stack):
    name = existing(stack)
    plan = stack.plan(template(Orders=table()), **ADOPT)
    stack.dynamodb.delete_table(TableName=name)
    existing(stack)
    assert "has changed" in refusal(stack.api.execute_change_set, ChangeSetName=plan["ChangeSetId"])[1]


def test_a_table_that_another_stack_adopts_after_the_plan_is_left_to_that_stack(stack, cluster, monkeypatch):
    name, first, begin = existing(stack, ""), StackDriver(cluster), StackDeployment.begin

    async def overtaken(self):
        monkeypatch.undo()
        await asyncio.to_thread(first.deploy, None, ADOPT, Orders=table(TableName=name, **STREAM))
        return await begin(self)

    monkeypatch.setattr(StackDeployment, "begin", overtaken)
    assert stack.deploy(None, ADOPT, Orders=table(TableName=name, **TTL)) == "ROLLBACK_COMPLETE"
    assert (f"belongs to the stack {first.name}" in stack.reason, first.status()) == (True, "CREATE_COMPLETE")
    assert (stack.delete(), stack.items(name), "LatestStreamArn" in first.table()) == ("DELETE_COMPLETE", [ITEM], True)


def test_a_failed_adoption_keeps_the_auto_scaling_of_the_table(stack, cluster, refuse):
    def scaled(way, most, value):
        tracking = {"TargetTrackingScalingPolicyConfiguration": {"TargetValue": value}}
        given = {f"{way}CapacityAutoScalingSettings": {"MinCapacity": 2, "MaxCapacity": most, **tracking}}
        return {f"{way}ProvisionedThroughputSettings": given}

    def settings():
        names = {"ServiceNamespace": "dynamodb"}
        targets = client.describe_scalable_targets(**names, ResourceIds=[resource])["ScalableTargets"]
        rules = client.describe_scaling_policies(**names, ResourceId=resource)["ScalingPolicies"]
        values = [(each["PolicyName"], each["TargetTrackingScalingPolicyConfiguration"]) for each in rules]
        return [(each["ScalableDimension"], each["MinCapacity"], each["MaxCapacity"]) for each in targets], values

    client, resource = cluster.client("application-autoscaling"), f"table/{existing(stack, **units(2, 2))}"
    aim = {"ServiceNamespace": "dynamodb", "ResourceId": resource}
    aim["ScalableDimension"] = "dynamodb:table:ReadCapacityUnits"
    client.register_scalable_target(**aim, MinCapacity=1, MaxCapacity=5)
    rule = scaling_policy(value=40)["Properties"]
    client.put_scaling_policy(**aim, **{name: each for name, each in rule.items() if name != "ScalingTargetId"})
    before = settings()
    orders = global_table(each=scaled("Read", 9, 60), BillingMode="PROVISIONED", **scaled("Write", 9, 60), **TTL)
    refuse("UpdateTimeToLive")
    assert (stack.deploy(None, ADOPT, Orders=orders), "refused" in stack.reason) == ("ROLLBACK_COMPLETE", True)
    assert settings() == before
