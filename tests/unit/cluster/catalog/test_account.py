"""When a router may have another account than the catalog."""

import pytest

from tests.support.samples.access import ORDERS, allow, deny, policy, topology
from trizone.cluster.catalog.account import objection
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.access.user import User

DEFAULT, CHOSEN = "0" * 12, "1" * 12
DENY = policy(deny(resource=ORDERS))


@pytest.mark.parametrize(
    ("recorded", "wanted", "launch_id", "catalog", "file_users", "is_refused"),
    [
        (None, CHOSEN, "", topology(), [], False),
        (CHOSEN, CHOSEN, "", topology(resource_policy=DENY), [], False),
        (CHOSEN, DEFAULT, "up", Topology(), [], True),
        (DEFAULT, CHOSEN, "", Topology(), [], False),
        (DEFAULT, CHOSEN, "", topology(), [], True),
        (DEFAULT, CHOSEN, "up", topology(resource_policy=policy(allow(resource=ORDERS))), [], False),
        (DEFAULT, CHOSEN, "up", topology(resource_policy=DENY), [], True),
        (DEFAULT, CHOSEN, "up", topology(), [User("ada", 0.0, policies={"own": DENY})], True),
    ],
)
def test_only_the_default_account_is_left_if_that_is_safe(recorded, wanted, launch_id, catalog, file_users, is_refused):
    router = RouterSettings(cluster_id="c1", auto_admins=("a:1",), account_id=wanted, launch_id=launch_id)
    assert objection(catalog, recorded, router, file_users).endswith(f"set account_id={recorded}.") == is_refused
