"""Compares every Describe, List and Get answer of a cluster that uses every feature, before and after its restore."""

import json
import re
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError

from tests.integration.backups.calls import active, put
from tests.integration.backups.sites import Site
from tests.integration.backups.transfers import ended, lines, start_import
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.samples import stacks as samples
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.router.apis.registry import APIS
from trizone.toolkit.client import connect
from trizone.toolkit.client.mappings import MappingClient

MANUAL = Path(__file__).parents[3] / "docs" / "running" / "cluster-backups.md"
ARN = "arn:aws:dynamodb:us-east-1:000000000000:table/"
SCALING = {"ServiceNamespace": "dynamodb"}
READS = {(api.signing_name, name) for api in APIS for name in api.specs if name.startswith(("Describe", "List", "Get"))}


def each(kind, member, **more):
    """One request for each of the things of this kind that the original cluster has."""
    return lambda found: {name: {member: value, **more} for name, value in found[kind].items()}


def once(**request):
    return lambda _: {"": request}


def given(kind):
    return lambda found: found[kind]


TABLES, STACKS, MAPPINGS = each("tables", "TableName"), each("stacks", "StackName"), each("mappings", "UUID")
REQUESTS = {
    "sts": {"GetCallerIdentity": once()},
    "dynamodb": {
        "DescribeBackup": each("backups", "BackupArn"),
        "DescribeBulkOperation": each("bulk operations", "BulkOperationArn"),
        "DescribeContinuousBackups": TABLES,
        "DescribeContributorInsights": given("tables and indexes"),
        "DescribeEndpoints": once(),
        "DescribeExport": each("exports", "ExportArn"),
        "DescribeGlobalTable": once(GlobalTableName="legacy"),
        "DescribeGlobalTableSettings": once(GlobalTableName="legacy"),
        "DescribeImport": each("imports", "ImportArn"),
        "DescribeKinesisStreamingDestination": TABLES,
        "DescribeLimits": once(),
        "DescribeStream": each("streams", "StreamArn"),
        "DescribeTable": TABLES,
        "DescribeTableReplicaAutoScaling": once(TableName="global"),
        "DescribeTimeToLive": TABLES,
        "GetItem": once(TableName="orders", Key={"id": {"S": "a"}}, ConsistentRead=True),
        "GetRecords": each("iterators", "ShardIterator"),
        "GetResourcePolicy": each("tables and streams", "ResourceArn"),
        "GetShardIterator": given("shards"),
        "ListBackups": once(BackupType="ALL"),
        "ListBulkOperations": once(),
        "ListContributorInsights": once(),
        "ListExports": once(),
        "ListGlobalTables": once(),
        "ListImports": once(),
        "ListStreams": TABLES,
        "ListTables": once(),
        "ListTagsOfResource": each("tables and streams", "ResourceArn"),
    },
    "application-autoscaling": {
        "DescribeScalableTargets": lambda found: {
            name: {**SCALING, "ResourceIds": [f"table/{name}", f"table/{name}/index/kind"]}
            for name in (*found["tables"], "deleted")
        },
        "DescribeScalingActivities": once(**SCALING),
        "DescribeScalingPolicies": once(**SCALING),
        "DescribeScheduledActions": once(**SCALING),
        "ListTagsForResource": each("targets", "ResourceARN"),
    },
    "lambda": {
        "GetEventSourceMapping": MAPPINGS,
        "GetEventSourceMappingStatus": MAPPINGS,
        "ListEventSourceMappingFailures": MAPPINGS,
        "ListEventSourceMappings": once(),
        "ListTags": each("mapping ARNs", "Resource"),
    },
    "cloudformation": {
        "DescribeChangeSet": once(StackName="shop", ChangeSetName="next"),
        "DescribeStackEvents": STACKS,
        "DescribeStackResource": once(StackName="shop", LogicalResourceId="Audit"),
        "DescribeStackResources": STACKS,
        "DescribeStacks": once(),
        "GetTemplate": STACKS,
        "GetTemplateSummary": STACKS,
        "ListChangeSets": STACKS,
        "ListExports": once(),
        "ListStackResources": STACKS,
        "ListStacks": lambda _: {"": {"StackStatusFilter": ["CREATE_COMPLETE", "UPDATE_COMPLETE"]}, "all": {}},
    },
}

# Where answers may differ, by the words of the manual that say so. A path is "Operation(subject).Member.…".
DIFFERENCES = {
    "Each table has a new `TableId`, stream label and creation time": [
        r"DescribeTable\(.*\.(CreationDateTime|LastUpdateToPayPerRequestDateTime|RestoreSummary\..*)",
        r"DescribeStream\(.*\.CreationRequestDateTime",
        r"DescribeEndpoints\(.*\.Address",
    ],
    "times and counts of earlier changes": [
        r"DescribeTable\(.*\.(Last(In|De)creaseDateTime|NumberOfDecreasesToday|TableClassSummary\.LastUpdateDateTime)",
        r"DescribeScalingActivities\(.*",
    ],
    "stream records and recovery windows": [
        r"DescribeStream\(.*\.Shards\..*",
        r"Get(ShardIterator|Records)\(.*",
        r"DescribeContinuousBackups\(.*\.(Earliest|Latest)RestorableDateTime",
    ],
    "event source mappings": [
        r"(Get|List)EventSourceMappings?\(.*\.(State|LastProcessingResult)",
        r"GetEventSourceMappingStatus\(.*\.LagSeconds",
    ],
    "Kinesis destinations": [r"DescribeKinesisStreamingDestination\(.*\.DestinationStatus(Description)?"],
    "replicas in other regions": [
        r"DescribeTable\((global|legacy)\)\.Table\.(Replicas\..*|GlobalTableVersion|MultiRegionConsistency)",
        r"(Describe|List)GlobalTable.*",
        r"DescribeTableReplicaAutoScaling\(.*",
    ],
    "exports, imports and bulk operations": [r"(Describe|List)(Export|Import|BulkOperation)s?\(\d*\)\.(?!Exports\.).*"],
    "change sets and deleted stacks": [r"(Describe|List)ChangeSets?\(.*", r"ListStacks\(all\).*"],
    "disabled streams": [r"ListStreams\(restreamed\).*"],
    "scalable targets of deleted tables": [r"DescribeScalableTargets\(deleted\).*"],
}


def test_every_reading_operation_is_compared_and_every_difference_is_in_the_manual():
    assert {(service, name) for service, names in REQUESTS.items() for name in names} == READS
    manual = " ".join(MANUAL.read_text().split())
    assert [words for words in DIFFERENCES if words not in manual] == []


def deny(action, resource):
    statement = {"Effect": "Deny", "Principal": "*", "Action": f"dynamodb:{action}", "Resource": resource}
    return {"Version": "2012-10-17", "Statement": [statement]}


def shop(**more):
    tags, insights = [{"Key": "team", "Value": "shop"}], {"ContributorInsightsSpecification": {"Enabled": True}}
    orders = samples.table(
        indexes=["kind"],
        TableName="orders",
        **samples.STREAM | samples.TTL | samples.RECOVERY | samples.PROTECTED | samples.units(5, 5) | insights,
        GlobalSecondaryIndexes=[samples.index("kind", **insights, ProvisionedThroughput=UNITS)],
        KinesisStreamSpecification={"StreamArn": KINESIS, "ApproximateCreationDateTimePrecision": "MICROSECOND"},
        ResourcePolicy={"PolicyDocument": deny("DeleteBackup", ARN + "orders")},
        SSESpecification={"SSEEnabled": True},
        Tags=tags,
    )
    yearly = {"ScheduledActionName": "sale", "Schedule": "at(2199-01-01T00:00:00)"}
    sections = {
        "Description": "Everything",
        "Parameters": {"Password": {"Type": "String", "NoEcho": True}},
        "Outputs": {
            "Stream": {"Value": {"Fn::GetAtt": ["Orders", "StreamArn"]}, "Export": {"Name": "orders-stream"}},
            "Id": {"Value": {"Fn::GetAtt": ["Global", "TableId"]}},
            "Mapping": {"Value": {"Fn::GetAtt": ["Audit", "EventSourceMappingArn"]}},
        },
    }
    return samples.template(
        sections,
        Orders=orders,
        Global=samples.global_table("eu-west-1", TableName="global"),
        Vectors=samples.table(TableName="vectors", **samples.vectors("near")),
        Audit=samples.mapping(
            Tags=tags, FilterCriteria={"Filters": [{"Pattern": '{"eventName": ["INSERT"]}'}]}, **more
        ),
        Target=samples.target(ScheduledActions=[yearly | {"ScalableTargetAction": {"MinCapacity": 2}}]),
        Policy=samples.scaling_policy(),
    )


UNITS = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}
KINESIS = "arn:aws:kinesis:us-east-1:000000000000:stream/changes"
NEW_IMAGES = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}


def use_stacks(site):
    api, secret = site.client("cloudformation"), [{"ParameterKey": "Password", "ParameterValue": "open sesame"}]

    def settle(name, status):
        eventually(lambda: api.describe_stacks(StackName=name)["Stacks"][0]["StackStatus"] == status, timeout=60)

    api.create_stack(StackName="shop", TemplateBody=shop(), Parameters=secret, Tags=[{"Key": "a", "Value": "b"}])
    settle("shop", "CREATE_COMPLETE")
    api.update_stack(StackName="shop", TemplateBody=shop(BatchSize=7), Parameters=secret)
    settle("shop", "UPDATE_COMPLETE")
    api.update_termination_protection(StackName="shop", EnableTerminationProtection=True)
    api.create_change_set(StackName="shop", ChangeSetName="next", TemplateBody=shop(), Parameters=secret)
    reader = samples.mapping(EventSourceArn={"Fn::ImportValue": "orders-stream"}, FunctionName="mail", Enabled=False)
    api.create_stack(StackName="reader", TemplateBody=samples.template(Reader=reader))
    api.create_stack(StackName="gone", TemplateBody=samples.template(Gone=samples.table()))
    settle("gone", "CREATE_COMPLETE")
    api.delete_stack(StackName="gone")


def use_tables(site, client):
    def create(name, owner=client, **members):
        request = samples.table(TableName=name, **members)["Properties"]
        owner.create_table(**{member: value for member, value in request.items() if value})
        return active(owner, name)

    keys = [samples.KEY, {"AttributeName": "n", "KeyType": "RANGE"}]
    local = samples.index("owner") | {"KeySchema": [samples.KEY, {"AttributeName": "owner", "KeyType": "RANGE"}]}
    tuned = create(
        "tuned",
        **NEW_IMAGES,
        KeySchema=keys,
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("id", "n", "owner", "kind")],
        LocalSecondaryIndexes=[local],
        GlobalSecondaryIndexes=[samples.index("kind", OnDemandThroughput={"MaxReadRequestUnits": 70})],
        OnDemandThroughput={"MaxWriteRequestUnits": 50},
        WarmThroughput={"ReadUnitsPerSecond": 15_000},
    )
    stream = tuned["LatestStreamArn"]
    client.update_table(TableName="tuned", TableClass="STANDARD_INFREQUENT_ACCESS")
    client.put_resource_policy(ResourceArn=stream, Policy=json.dumps(deny("GetRecords", stream)))
    client.tag_resource(ResourceArn=stream, Tags=[{"Key": "of", "Value": "stream"}])
    client.enable_kinesis_streaming_destination(TableName="tuned", StreamArn=KINESIS + "-missing")
    site.client("lambda").create_event_source_mapping(
        EventSourceArn=stream, FunctionName="plain", StartingPosition="TRIM_HORIZON", BisectBatchOnFunctionError=True
    )
    create("restreamed", **NEW_IMAGES)
    client.update_table(TableName="restreamed", StreamSpecification={"StreamEnabled": False})
    client.update_table(TableName="restreamed", **NEW_IMAGES)
    for owner in (client, site.other_region):
        create("legacy", owner, **NEW_IMAGES)
    regions = [{"RegionName": name} for name in ("us-east-1", "eu-west-1")]
    client.create_global_table(GlobalTableName="legacy", ReplicationGroup=regions)
    create("deleted", **samples.units(1, 1))
    client.update_continuous_backups(TableName="deleted", **samples.RECOVERY)
    scaling, bounds = site.client("application-autoscaling"), {**SCALING, "MinCapacity": 6, "MaxCapacity": 9}
    for resource, kind in (("deleted", "table"), ("orders/index/kind", "index")):
        dimension = f"dynamodb:{kind}:WriteCapacityUnits"
        scaling.register_scalable_target(
            **bounds, ResourceId=f"table/{resource}", ScalableDimension=dimension, Tags={"a": "b"}
        )
    eventually(lambda: len(scaling.describe_scaling_activities(**SCALING)["ScalingActivities"]) >= 2, timeout=60)
    client.update_table(TableName="orders", ProvisionedThroughput=UNITS | {"WriteCapacityUnits": 4})
    eventually(lambda: deletes(client, "deleted"), timeout=60)
    put(client, "orders", a=1)
    client.create_backup(TableName="orders", BackupName="own")
    policy = site.folder / "policy.json"
    policy.write_text(json.dumps({"Statement": {"Effect": "Deny", "Action": "dynamodb:*", "Resource": stream}}))
    site.command("user", "create", "app")
    site.command("user", "policy", "put", "app", "no-stream", policy)


def deletes(client, name):
    with suppress(client.exceptions.ResourceInUseException):
        return client.delete_table(TableName=name)
    return None


def use_transfers(site, client):
    (bucket := site.archive / "buckets" / "files").mkdir(parents=True)
    (bucket / "in").write_text(lines(range(3)))
    ended(client, start_import(client, "files", "in", "imported"))
    ended(client, client.export_table_to_point_in_time(TableArn=ARN + "orders", S3Bucket="files", S3Prefix="export"))
    source = {"S3Bucket": "files", "S3KeyPrefix": "in", "InputFormat": "DYNAMODB_JSON"}
    errors = {"S3Bucket": "files", "S3KeyPrefix": "out", "OutputType": ["ERROR"]}
    started = client.start_bulk_put_items(
        TableName="imported", InputS3Configuration=source, OutputS3Configuration=errors
    )
    ended(client, started)


def things_of(site):
    """What to ask about, by kind and by a name that a restore keeps."""
    client, streams = site.client(), site.client("dynamodbstreams")
    tables = {name: active(client, name) for name in client.list_tables()["TableNames"]}
    arns = {name: table["LatestStreamArn"] for name, table in tables.items() if "LatestStreamArn" in table}
    shard = streams.describe_stream(StreamArn=arns["orders"])["StreamDescription"]["Shards"][0]["ShardId"]
    start = {"StreamArn": arns["orders"], "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"}
    mappings = site.client("lambda").list_event_source_mappings()["EventSourceMappings"]
    targets = site.client("application-autoscaling").describe_scalable_targets(**SCALING)["ScalableTargets"]
    stacks = site.client("cloudformation").describe_stacks()["Stacks"]

    def listed(items, member):
        return {str(at): item[member] for at, item in enumerate(items)}

    return {
        "described": tables,
        "tables": {name: name for name in tables},
        "tables and indexes": {name: {"TableName": name} for name in tables}
        | {"kind": {"TableName": "orders", "IndexName": "kind"}},
        "streams": arns,
        "tables and streams": {name: ARN + name for name in tables} | {f"{key} stream": arns[key] for key in arns},
        "shards": {"": start},
        "iterators": {"": streams.get_shard_iterator(**start)["ShardIterator"]},
        "backups": listed(client.list_backups(BackupType="ALL")["BackupSummaries"], "BackupArn"),
        "exports": listed(client.list_exports()["ExportSummaries"], "ExportArn"),
        "imports": listed(client.list_imports()["ImportSummaryList"], "ImportArn"),
        "bulk operations": listed(client.list_bulk_operations()["BulkOperationsSummaryList"], "BulkOperationArn"),
        "targets": {
            each["ResourceId"]: each["ScalableTargetARN"] for each in targets if "orders" in each["ResourceId"]
        },
        "mappings": {each["FunctionArn"]: each["UUID"] for each in mappings},
        "mapping ARNs": {each["FunctionArn"]: each["EventSourceMappingArn"] for each in mappings},
        "stacks": {each["StackName"]: each["StackId"] for each in stacks},
    }


def answers_of(site):
    """Each value of each answer, by its path. A table's own id and label are replaced by words that name the table."""
    found, answers = things_of(site), {}
    mappings = MappingClient(connect(Path(site.target[1])).router)
    own = {"GetEventSourceMappingStatus": mappings.status, "ListEventSourceMappingFailures": mappings.failures}
    for service, requests in REQUESTS.items():
        clients = [site.client(name) for name in (service, "dynamodbstreams")]
        for operation, requests_for in requests.items():
            call = next(filter(None, (getattr(client, xform_name(operation), None) for client in clients)), None)
            for subject, request in requests_for(found).items():
                try:
                    answer = call(**request) if call else dict(enumerate([own[operation](request["UUID"])]))
                except ClientError as error:
                    answer = {"Error": error.response["Error"]["Code"]}
                answer.pop("ResponseMetadata", None)
                answers.setdefault(f"{operation}({subject})", {}).update(answer)  # two APIs have a ListExports
    answers["user list"] = site.command("user", "list", "--json")
    answers["user policy"] = site.command("user", "policy", "show", "app", "no-stream")
    words = {}
    for name, table in found["described"].items():
        words[table["TableId"]] = f"the id of {name}"
        if label := table.get("LatestStreamLabel"):
            words[f"{name}/stream/{label}"] = f"the stream of {name}"
    return {path: named(path, value, words, found["described"]) for path, value in flattened(answers, "")}


def named(path, value, words, tables):
    if path.endswith("StreamLabel") and any(value == each.get("LatestStreamLabel") for each in tables.values()):
        return "the label"
    is_past = path.startswith(("DescribeBackup", "ListBackups"))  # a backup describes the former table
    for text, word in words.items() if isinstance(value, str) and not is_past else ():
        value = value.replace(text, word)
    return value


def flattened(value, path):
    if isinstance(value, str | bytes | float | int | datetime | None):
        yield path, value
        return
    yield from () if (members := dict(value if isinstance(value, dict) else enumerate(value))) else [(f"{path}.0", ())]
    for key, member in members.items():
        yield from flattened(member, f"{path}.{key}".lstrip("."))


@pytest.mark.slow
@pytest.mark.timeout(280)
def test_a_restored_cluster_answers_as_the_original_except_where_the_manual_says(tmp_path, capsys):
    site, keys, kinesis = Site(tmp_path, capsys), tmp_path / "keys", FakeKinesis("changes")
    assert main(["key", "create", "--file", str(keys)]) == 0
    with kinesis.served() as url:
        options = ("--routers", "1", "--encryption-key-file", str(keys), "--set", f"kinesis_endpoint={url}")
        options += ("--key-file", str(tmp_path / "users.key"))
        with site.cluster("old", *options, "--regions", "us-east-1,eu-west-1") as client:
            site.target, site.other_region = (
                ("--data", str(tmp_path / "old" / "us-east-1")),
                site.client_in("old", "eu-west-1"),
            )
            use_stacks(site)
            use_tables(site, client)
            use_transfers(site, client)
            site.command("cluster", "backup", "nightly")
            before, latest = answers_of(site), f"latest-{site.await_latest_state()}"
        answered = {path.partition("(")[0] for path in before if not path.endswith(").Error")}
        assert {name for _, name in READS} <= answered
        for name in ("nightly", latest):
            with site.cluster(name, *options):
                site.command("cluster", "restore", name, "--key-file", tmp_path / "users.key")
                after = answers_of(site)
            changed = {path for path in {*before, *after} if before.get(path, "none") != after.get(path, "none")}
            allowed = {
                pattern: set(filter(re.compile(pattern).fullmatch, changed))
                for patterns in DIFFERENCES.values()
                for pattern in patterns
            }
            unexpected = sorted(changed.difference(*allowed.values()))
            assert not unexpected, "\n".join(f"{path}: {before.get(path)} -> {after.get(path)}" for path in unexpected)
            assert [pattern for pattern, paths in allowed.items() if not paths] == []
