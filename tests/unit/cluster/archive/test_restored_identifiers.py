"""The translation of ids, ARNs and stacks for a cluster restore."""

import pytest

from trizone.api.stacks.model import Stack, StackInput, StackResource
from trizone.formats.templates.kinds import GLOBAL_TABLE, REPLICA
from trizone.operator_tools.backup.identifiers import Place, Translation
from trizone.operator_tools.backup.restored_stacks import restored_stack

OLD, NEW = "2026-01-01T00:00:00.000", "2026-02-02T00:00:00.000"
OLD_ID, NEW_ID = (f"{digit * 8}-0000-0000-0000-000000000000" for digit in "ab")
EAST, WEST = "us-east-1:000000000000", "eu-west-1:111111111111"
TRANSLATION = Translation(Place(*EAST.split(":")), Place(*WEST.split(":")), {("orders", OLD): NEW}, {OLD_ID: NEW_ID})


@pytest.mark.parametrize(
    ("former", "present"),
    [
        (f"arn:aws:dynamodb:{EAST}:table/orders/stream/{OLD}", f"arn:aws:dynamodb:{WEST}:table/orders/stream/{NEW}"),
        (f"arn:aws:dynamodb:*:*:table/orders/stream/{OLD}", f"arn:aws:dynamodb:*:*:table/orders/stream/{NEW}"),
        (f"arn:aws:dynamodb:{EAST}:table/other/stream/{OLD}", f"arn:aws:dynamodb:{WEST}:table/other/stream/{OLD}"),
        (
            f"arn:aws:lambda:{EAST}:event-source-mapping:{OLD_ID}",
            f"arn:aws:lambda:{WEST}:event-source-mapping:{NEW_ID}",
        ),
        (f"arn:aws:kms:{EAST}:key/mine", None),
        ("arn:aws:dynamodb:us-east-1:222222222222:table/orders", None),
        ("arn:aws:dynamodb:us-west-2:000000000000:table/orders", None),
        ("orders-us-east-1", None),
    ],
)
def test_only_the_former_clusters_identifiers_are_translated(former, present):
    assert TRANSLATION.apply(former) == (present or former)


def test_a_stack_in_its_replicas_region_has_no_replica_there_and_keeps_its_template():
    definition = {"Replicas": {"eu-west-1": {}, "us-west-2": {}}, "Scaling": {"Read//us-east-1": 1, "Write/kind/": 2}}
    resources = {
        "Orders": StackResource("Orders", GLOBAL_TABLE, "orders", OLD_ID, definition, status="UPDATE_IN_PROGRESS"),
        **{name: StackResource(name, REPLICA, name, OLD_ID, {"Region": name}) for name in ("eu-west-1", "us-west-2")},
    }
    stack = Stack("shop", f"arn:aws:cloudformation:{EAST}:stack/shop/1", 1.0, "UPDATE_IN_PROGRESS", revision="r")
    stack.input, stack.resources = StackInput(template=OLD_ID), resources

    new = restored_stack(stack, TRANSLATION.apply, ("us-east-1", "eu-west-1"), 2.0)

    assert (new.id, new.input.template, new.revision) == (f"arn:aws:cloudformation:{WEST}:stack/shop/1", OLD_ID, "")
    assert {name: each.fixed_id for name, each in new.resources.items()} == {"Orders": NEW_ID, "us-west-2": NEW_ID}
    assert new.resources["Orders"].definition == {
        "Replicas": {"us-east-1": {}, "us-west-2": {}},
        "Scaling": {"Read//eu-west-1": 1, "Write/kind/": 2},
    }
    assert (new.status, new.resources["Orders"].status) == ("UPDATE_FAILED", "UPDATE_FAILED")
