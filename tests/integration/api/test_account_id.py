"""The setting `account_id`."""

import json

import pytest

from tests.integration.api.streams import all_records, create, failure, key
from tests.integration.threaded_services import ThreadedServices, client_of
from tests.support.operations import OPERATIONS
from tests.support.samples.access import HERE, topology
from trizone.cluster.security.credentials import Credentials, KnownKey
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError
from trizone.router.access.authorization import check_access

OLD, NEW = "000000000000", "123456789012"


def arn(account, table="orders"):
    return f"arn:aws:dynamodb:us-east-1:{account}:table/{table}"


def policy(resource, **members):
    return json.dumps({"Statement": {"Effect": "Allow", "Action": "dynamodb:*", "Resource": resource, **members}})


def test_a_changed_account_id_is_in_all_arns_and_old_policies_are_named(caplog):
    with ThreadedServices() as cluster:
        create(cluster.client, name="orders", ResourcePolicy=policy(arn(OLD), Principal={"AWS": OLD}))
        assert "never matches" not in caplog.text
        router = cluster.run(cluster.services.add_router(account_id=NEW))
        client, streams = client_of(router), client_of(router, "dynamodbstreams")
        create(client, name="sealed", SSESpecification={"Enabled": True, "SSEType": "KMS"})
        assert f":{OLD}:" not in str(client.describe_table(TableName="sealed"))
        client.put_item(TableName=arn(NEW), Item=key("a"))
        assert client.list_tags_of_resource(ResourceArn=arn(NEW))["Tags"] == []
        assert failure(client.describe_table, TableName=arn(OLD))[0] == "AccessDeniedException"
        (stream,) = streams.list_streams(TableName="orders")["Streams"]
        assert stream["StreamArn"].startswith(arn(NEW))
        assert len(all_records(streams, stream["StreamArn"])) == 1
    assert caplog.text.count(f"policy of table orders, statement 1: the resource '{arn(OLD)}' never matches") == 1


def test_users_are_judged_in_the_account_that_is_set():
    def list_tables(account):
        user = User("app", 0.0, policies={"all": policy(arn(account, "*"))})
        found = Credentials(dict, None, [KnownKey(user, "key", "secret")], float, NEW).find("key", "")
        check_access(found.account, OPERATIONS["ListTables"], {}, topology(), HERE, "us-east-1")

    list_tables(NEW)
    with pytest.raises(ApiError, match=f"arn:aws:iam::{NEW}:user/app is not authorized"):
        list_tables(OLD)
