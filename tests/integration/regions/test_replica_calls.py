"""One region reads and changes the settings of another's replica."""

import json

import pytest
from botocore.exceptions import ClientError
from msgspec.structs import replace

from tests.integration.regions.calls import EAST, WEST, global_table
from tests.integration.regions.linked import Regions
from tests.support.samples.autoadmin import sample_table
from tests.support.waiting import eventually
from trizone.dynamo.regions import REQUEST_S, made_global, settings_of
from trizone.dynamo.table import ReplicaRequest
from trizone.replicator.shared_settings import with_request_served
from trizone.router.regions.replica_calls import describe_replica, invoke_in_replica

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def regions(tmp_path_factory):
    with Regions(tmp_path_factory.mktemp("regions"), EAST, WEST) as regions:
        yield regions


def test_settings_are_in_force_there_and_only_there(regions):
    east, west = regions.client(EAST), regions.client(WEST)
    name, context = global_table(east, west), regions.clusters[EAST].router._gateway.base_context
    there = west.describe_table(TableName=name)["Table"]
    arn, stream = there["TableArn"], there["LatestStreamArn"]
    replica = regions.run(describe_replica(name, WEST, context))
    assert stream.endswith(replica.stream.label)
    west.tag_resource(ResourceArn=arn, Tags=[{"Key": "own", "Value": "1"}])  # the view is stale from here on
    statement = {"Effect": "Allow", "Principal": "*", "Action": "dynamodb:GetRecords", "Resource": stream}
    recovery = {"PointInTimeRecoveryEnabled": True, "RecoveryPeriodInDays": 7}
    for operation, body in [
        ("TagResource", {"ResourceArn": arn, "Tags": [{"Key": "sent", "Value": "2"}]}),
        ("UpdateTable", {"TableName": name, "DeletionProtectionEnabled": True}),
        ("UpdateContinuousBackups", {"TableName": name, "PointInTimeRecoverySpecification": recovery}),
        ("UpdateContributorInsights", {"TableName": name, "ContributorInsightsAction": "ENABLE"}),
        ("PutResourcePolicy", {"ResourceArn": stream, "Policy": json.dumps({"Statement": [statement]})}),
    ]:
        regions.run(invoke_in_replica(operation, body, replica, context))
    assert json.loads(west.get_resource_policy(ResourceArn=stream)["Policy"])["Statement"] == [statement]
    assert [tag["Key"] for tag in west.list_tags_of_resource(ResourceArn=arn)["Tags"]] == ["own", "sent"]
    assert west.describe_contributor_insights(TableName=name)["ContributorInsightsStatus"].startswith("ENABL")
    backups = west.describe_continuous_backups(TableName=name)["ContinuousBackupsDescription"]
    assert backups["PointInTimeRecoveryDescription"]["RecoveryPeriodInDays"] == 7
    assert regions.run(describe_replica(name, WEST, context)).deletion_protection
    assert not east.describe_table(TableName=name)["Table"]["DeletionProtectionEnabled"]
    west.update_table(TableName=name, DeletionProtectionEnabled=False)
    assert not regions.run(describe_replica(name, WEST, context)).deletion_protection


def test_a_protected_replica_cannot_be_removed(regions):
    east, west = regions.client(EAST), regions.client(WEST)
    name, removal = global_table(east, west), [{"Delete": {"RegionName": WEST}}]
    west.update_table(TableName=name, DeletionProtectionEnabled=True)
    with pytest.raises(ClientError, match=f"in region {WEST} because it has deletion protection enabled"):
        east.update_table(TableName=name, ReplicaUpdates=removal)
    west.update_table(TableName=name, DeletionProtectionEnabled=False)
    east.update_table(TableName=name, ReplicaUpdates=removal)
    eventually(lambda: name not in west.list_tables()["TableNames"], "the replica is gone")


def test_a_request_takes_effect_once_soon_and_over_no_other_change():
    here = made_global(sample_table(), WEST, 1)
    request = ReplicaRequest(10**12, 1 + REQUEST_S, settings_of(here), replace(settings_of(here), recovery_days=7))
    told = replace(made_global(sample_table(), EAST, 1), replica_requests={WEST: request})
    served = with_request_served(here, told, 2)
    assert served.recovery_days == 7
    assert with_request_served(replace(served, recovery_days=0), told, 3).recovery_days == 0
    assert with_request_served(replace(here, recovery_days=3), told, 2).recovery_days == 3
    assert with_request_served(here, told, 1 + REQUEST_S).recovery_days == 0
    assert with_request_served(here, told, -3600).recovery_days == 0  # the asking region's clock is ahead
