"""Lambda's event source mappings through boto3, on a cluster that has no `lambda_endpoint`."""

import asyncio
import http.client
import json
from contextlib import closing
from uuid import uuid4

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.integration.api.streams import arn_of, create, failure, key
from tests.integration.threaded_services import ThreadedServices, client_of
from tests.support.samples.access import allow, policy
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.cluster.catalog import mappings as catalog_mappings
from trizone.cluster.consumer.progress_table import ProgressTable
from trizone.cluster.security.credentials import KnownKey
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.router.triggers import mappings, status
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

PREFIX = "arn:aws:lambda:us-east-1:000000000000:"
INVALID = "InvalidParameterValueException"
PATH = "/2015-03-31/event-source-mappings"
KEYS = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "us-east-1"}


@pytest.fixture(scope="module")
def site():
    with ThreadedServices() as running:
        yield running


@pytest.fixture(scope="module")
def api(site):
    return client_of(site.services.router, "lambda")


@pytest.fixture
def stream(site):
    return arn_of(site.client, create(site.client))


def add(api, stream, function="count", **members):
    members = {"StartingPosition": "LATEST", **members}
    return api.create_event_source_mapping(EventSourceArn=stream, FunctionName=function, **members)


def test_a_mapping_has_lambdas_defaults_states_and_statuses(api, stream):
    created = add(api, stream)
    uuid = created["UUID"]
    assert (created["State"], created["ResponseMetadata"]["HTTPStatusCode"]) == ("Creating", 202)
    shown = api.get_event_source_mapping(UUID=uuid)
    assert shown.pop("ResponseMetadata")["HTTPStatusCode"] == 200
    assert shown == {
        "UUID": uuid,
        "EventSourceMappingArn": f"{PREFIX}event-source-mapping:{uuid}",
        "EventSourceArn": stream,
        "FunctionArn": f"{PREFIX}function:count",
        "StartingPosition": "LATEST",
        "BatchSize": 100,
        "MaximumBatchingWindowInSeconds": 0,
        "ParallelizationFactor": 1,
        "MaximumRetryAttempts": -1,
        "MaximumRecordAgeInSeconds": -1,
        "BisectBatchOnFunctionError": False,
        "TumblingWindowInSeconds": 0,
        "FunctionResponseTypes": [],
        "DestinationConfig": {"OnFailure": {}},
        "State": "Enabled",
        "StateTransitionReason": "User action",
        "LastModified": created["LastModified"],
        "LastProcessingResult": status.NO_ENDPOINT,
    }
    assert api.update_event_source_mapping(UUID=uuid, Enabled=False)["State"] == "Disabling"
    assert api.update_event_source_mapping(UUID=uuid, BatchSize=7)["State"] == "Updating"
    shown = api.get_event_source_mapping(UUID=uuid)
    assert (shown["State"], shown["BatchSize"], shown["LastProcessingResult"]) == (
        "Disabled",
        7,
        "No records processed",
    )
    assert shown["LastModified"] > created["LastModified"]
    assert api.delete_event_source_mapping(UUID=uuid)["State"] == "Deleting"
    for call in (api.get_event_source_mapping, api.update_event_source_mapping, api.delete_event_source_mapping):
        with pytest.raises(api.exceptions.ResourceNotFoundException, match="does not exist") as caught:
            call(UUID=uuid)
        assert caught.value.response["ResponseMetadata"]["HTTPStatusCode"] == 404


def test_lists_are_filtered_and_paged(site, api, stream):
    other = arn_of(site.client, create(site.client))
    uuids = [add(api, stream, name)["UUID"] for name in ("paged", "paged:live", "second")]
    elsewhere = add(api, other, "paged")["UUID"]

    def pages(**filters):
        found = api.get_paginator("list_event_source_mappings").paginate(PaginationConfig={"PageSize": 2}, **filters)
        return [[each["UUID"] for each in page["EventSourceMappings"]] for page in found]

    assert pages(EventSourceArn=stream) == [sorted(uuids)[:2], sorted(uuids)[2:]]
    assert pages(FunctionName=f"{PREFIX}function:paged") == [sorted([uuids[0], elsewhere])]
    assert pages(FunctionName="paged", EventSourceArn=other) == [[elsewhere]]


def test_tags_are_kept(api, stream):
    arn = add(api, stream, Tags={"team": "shop", "a b": "c"})["EventSourceMappingArn"]
    api.tag_resource(Resource=arn, Tags={"team": "sales", "größe": ""})
    api.untag_resource(Resource=arn, TagKeys=["a b", "absent"])
    assert api.list_tags(Resource=arn)["Tags"] == {"team": "sales", "größe": ""}
    assert failure(api.tag_resource, Resource=arn, Tags={str(n): "" for n in range(49)})[0] == INVALID
    assert failure(api.list_tags, Resource=f"{PREFIX}function:count")[0] == "ResourceNotFoundException"


def test_a_missing_stream_and_a_duplicate_are_refused(api, stream):
    gone = stream[:-23] + "2020-01-01T00:00:00.000"
    assert failure(add, api=api, stream=gone) == (INVALID, f"Stream not found: {gone}")
    first, second = add(api, stream)["UUID"], add(api, stream, "other")["UUID"]
    with pytest.raises(api.exceptions.ResourceConflictException, match=f"existing mapping with UUID {first}"):
        add(api, stream, f"{PREFIX}function:count")
    assert failure(api.update_event_source_mapping, UUID=second, FunctionName="count")[0] == "ResourceConflictException"


@pytest.mark.parametrize("limited", [False, True])
def test_of_racing_creations_one_wins_and_the_others_leave_no_rows(site, stream, limited, monkeypatch):
    context = site.services.router.triggers.context
    if limited:
        stored = catalog_mappings.MAPPINGS.all(context.catalog.topology.records)
        monkeypatch.setattr(catalog_mappings, "MAPPINGS_MAX", len(stored) + 1)
    racing = [EventSourceMapping(str(uuid4()), stream, f"{PREFIX}function:f{n * limited}") for n in range(4)]

    async def race():
        results = await asyncio.gather(*(mappings.create(each, context) for each in racing), return_exceptions=True)
        rows = [await ProgressTable(context, each.uuid).load() is not None for each in racing]
        return [(getattr(result, "type", ""), row) for result, row in zip(results, rows, strict=True)]

    refusal = "LimitExceededException" if limited else "ResourceConflictException"
    assert sorted(site.run(race())) == [("", True), *[(refusal, False)] * 3]


def test_a_mappings_size_is_bounded(api, stream):
    filters = [{"Pattern": json.dumps({"a": ["€" * 4_000]}, ensure_ascii=False)}] * 6
    assert failure(add, api=api, stream=stream, FilterCriteria={"Filters": filters}) == (
        INVALID,
        "A mapping may take 64 KiB; shorten its filters or tags.",
    )


def test_deleting_removes_the_progress(site, api, stream):
    uuid = add(api, stream)["UUID"]
    rows = ProgressTable(site.services.router.triggers.context, uuid)
    assert site.run(rows.load()) is not None
    api.delete_event_source_mapping(UUID=uuid)
    assert site.run(rows.load()) is None


def test_other_operations_say_what_trizone_has(api):
    for call, members in ((api.invoke, {"FunctionName": "f"}), (api.list_functions, {})):
        code, message = failure(call, **members)
        assert code == "UnknownOperationException"
        assert "only event source mappings" in message


@pytest.mark.parametrize("origin", ["https://pages.example", "http://localhost:3000", "null"])
def test_web_pages_cannot_create_mappings(site, api, stream, origin):
    body = json.dumps({"EventSourceArn": stream, "FunctionName": "f", "StartingPosition": "LATEST"})
    with closing(http.client.HTTPConnection(site.services.router.address)) as connection:
        connection.request("POST", PATH, body, {"Origin": origin, "Content-Type": "text/plain"})
        assert connection.getresponse().status == 403
    assert api.list_event_source_mappings(EventSourceArn=stream)["EventSourceMappings"] == []


def test_trizones_client_signs_and_a_reset_removes_mappings(monkeypatch):
    with Cluster(credentials=("key", "secret")) as cluster:
        client, router = cluster.client(), RouterClient(parse_endpoint(cluster.endpoint), KEYS)
        own, table = MappingClient(router), create(client)
        stream = arn_of(client, table)
        client.put_item(TableName=table, Item=key("before"))
        uuid = own.create(EventSourceArn=stream, FunctionName="f", StartingPosition="LATEST", Local=True)["UUID"]
        assert own.status(uuid) == {
            "LagSeconds": 0,
            "Owner": "",
            "OwnerIsAlive": False,
            "LastError": "",
            "LastErrorTime": None,
            "RecordsHandled": 0,
            "RecordsDropped": 0,
        }
        client.put_item(TableName=table, Item=key("after"))
        eventually(lambda: own.status(uuid)["LagSeconds"] > 0)
        own.update(uuid, BatchSize=3)
        assert list(own.listed(EventSourceArn=stream, FunctionName="f")) == [own.get(uuid)]
        assert (own.get(uuid)["Local"], own.get(uuid)["BatchSize"], list(own.failures(uuid))) == (True, 3, [])
        with pytest.raises(ApiError, match="ResourceNotFoundException"):
            own.delete(str(uuid4()))

        monkeypatch.setattr(status, "LOAD_S", 0.05)
        for node in cluster.nodes[:2]:
            cluster.kill(node)
        eventually(lambda: own.get(uuid)["LastProcessingResult"] == status.UNREADABLE)
        assert [each["UUID"] for each in own.listed()] == [uuid]

        cluster.reset()
        with pytest.raises(ClientError, match="ResourceNotFoundException"):
            cluster.client("lambda").get_event_source_mapping(UUID=uuid)
        router.close()


def test_policies_apply_to_a_signed_user(monkeypatch):
    allowed = policy(allow("lambda:*"), allow(["dynamodb:Describe*", "dynamodb:Get*"], "*:table/open/stream/*"))
    app = KnownKey(User("app", 0.0, policies={"own": allowed}), "app", "secret")
    site = ThreadedServices(credentials=("any", "any"))
    monkeypatch.setattr(site.services, "_known_keys", [*site.services._known_keys, app])
    with site:
        admin, endpoint = client_of(site.services.router, "lambda"), site.client.meta.endpoint_url
        user = boto3.client(
            "lambda", "us-east-1", endpoint_url=endpoint, aws_access_key_id="app", aws_secret_access_key="secret"
        )
        readable, closed = (arn_of(site.client, create(site.client, name=name)) for name in ("open", "closed"))
        own, other = add(user, readable), add(admin, closed)["UUID"]
        user.tag_resource(Resource=own["EventSourceMappingArn"], Tags={"a": "b"})
        user.update_event_source_mapping(UUID=own["UUID"], FunctionName="mine")
        assert "dynamodb:DescribeStream" in failure(add, api=user, stream=closed, function="mine")[1]
        user.update_event_source_mapping(UUID=other, Enabled=False)
        for change in ({"FunctionName": "mine"}, {"FilterCriteria": {}}, {"Enabled": True}):
            assert failure(user.update_event_source_mapping, UUID=other, **change)[0] == "AccessDeniedException"
        disguised = "000000000000:function:function:secret"
        assert "FunctionName must" in failure(add, api=user, stream=readable, function=disguised)[1]
        assert failure(user.get_event_source_mapping, UUID=str(uuid4()))[0] == "ResourceNotFoundException"
