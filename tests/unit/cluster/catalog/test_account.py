"""When a router may have another account than the catalog."""

import pytest

from tests.support.samples.access import ORDERS, allow, deny, policy, topology
from trizone.cluster.catalog.account import objection

DEFAULT, CHOSEN = "0" * 12, "1" * 12


@pytest.mark.parametrize(
    ("recorded", "wanted", "statement", "is_refused"),
    [
        (None, CHOSEN, allow(), False),
        (CHOSEN, CHOSEN, deny(), False),
        (CHOSEN, DEFAULT, allow(), True),
        (DEFAULT, CHOSEN, allow(resource=ORDERS), False),
        (DEFAULT, CHOSEN, deny(resource=ORDERS), True),
    ],
)
def test_only_the_default_account_is_left_and_only_if_no_deny_names_it(recorded, wanted, statement, is_refused):
    said = objection(topology(resource_policy=policy(statement)), recorded, wanted)
    assert said.endswith(f"set account_id={recorded}.") == is_refused
