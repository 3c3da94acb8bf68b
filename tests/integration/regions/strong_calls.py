"""Creates, describes and dissolves strong tables through boto3."""

from tests.integration.faults.programs import create_table
from tests.support.waiting import eventually

HERE, THERE, THIRD = REGIONS = ("us-east-1", "us-east-2", "us-west-2")


def updates(action, *replicas, witness=None):
    members = {"ReplicaUpdates": [{action: {"RegionName": region}} for region in replicas]}
    members |= {"GlobalTableWitnessUpdates": [{action: {"RegionName": witness}}]} if witness else {}
    return members | ({"MultiRegionConsistency": "STRONG"} if action == "Create" else {})


def shown(client, table):
    """The mode, and the status of each other region. None if there is no table."""
    try:
        described = client.describe_table(TableName=table)["Table"]
    except client.exceptions.ResourceNotFoundException:
        return None
    others = (*described.get("Replicas", ()), *described.get("GlobalTableWitnesses", ()))
    statuses = {each["RegionName"]: each.get("ReplicaStatus") or each["WitnessStatus"] for each in others}
    return described.get("MultiRegionConsistency"), statuses


def strong_table(clients, *, has_witness=False, **members):
    """Returns as soon as the founder shows all regions as active."""
    table = create_table(clients[0], **members)
    regions = updates("Create", THERE, witness=THIRD) if has_witness else updates("Create", THERE, THIRD)
    clients[0].update_table(TableName=table, **regions)
    eventually(lambda: shown(clients[0], table) == ("STRONG", {THERE: "ACTIVE", THIRD: "ACTIVE"}))
    return table
