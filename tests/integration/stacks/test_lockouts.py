"""A resource policy that denies everything, in a cluster without authentication."""

import json
from functools import partial

from tests.integration.stacks.driver import refusal
from tests.support.samples.access import deny, policy
from tests.support.samples.stacks import STREAM, table
from trizone.router.access.resource_policies import LOCKOUT

DENY_ALL = policy(deny() | {"Principal": "*"})


def test_requests_and_templates_cannot_store_it(stack):
    stack.deploy(Orders=table(**STREAM))
    schema = {name: value for name, value in table()["Properties"].items() if value}
    put = partial(stack.dynamodb.put_resource_policy, Policy=DENY_ALL)
    for call in (
        partial(stack.dynamodb.create_table, TableName=stack.name, ResourcePolicy=DENY_ALL, **schema),
        partial(put, ResourceArn=stack.table()["TableArn"]),
        partial(put, ResourceArn=stack.table()["LatestStreamArn"]),
    ):
        assert refusal(call) == ("AccessDeniedException", LOCKOUT)
    status = stack.deploy(Locked=table(ResourcePolicy={"PolicyDocument": json.loads(DENY_ALL)}))
    assert status == "UPDATE_ROLLBACK_COMPLETE"


def test_it_is_stored_with_a_confirmation_or_a_condition(stack):
    stack.deploy(Orders=table())
    put = partial(stack.dynamodb.put_resource_policy, ResourceArn=stack.table()["TableArn"])
    put(Policy=DENY_ALL, ConfirmRemoveSelfResourceAccess=True)
    put(Policy=policy(deny(Bool={"aws:SecureTransport": "false"}) | {"Principal": "*"}))
    put(Policy=policy(deny(StringNotEquals={"aws:SourceVpce": "vpce-1"}) | {"Principal": "*"}))
