"""Which prefixes of keys name an entity."""

from string import ascii_lowercase

import pytest

from trizone.data_tools.design.drafts.entities import entities_in
from trizone.dynamo.table import KeySchema


def sizes(keys):
    items = [{"pk": {"S": pk}, "sk": {"S": sk}} for pk, sk in keys]
    found = entities_in(items, [""] * len(items), KeySchema(("pk",), ("sk",)))
    return {name: len(members) for name, members in found.items()}


@pytest.mark.parametrize("mark", "#|:")
def test_each_separator_ends_a_prefix(mark):
    keys = [(f"USER{mark}1", sk) for sk in (f"ORDER{mark}1", f"ORDER{mark}2", "PROFILE")]
    assert sizes(keys) == {"order": 2, "profile": 1}


@pytest.mark.parametrize("tenants", [2, 26])
def test_a_colon_belongs_to_the_value_where_other_separators_are_used(tenants):
    keys = [(f"{name}:7", sk) for name in ascii_lowercase[:tenants] for sk in ("ORDER#1", "INVOICE#1", "PROFILE")]
    assert sizes(keys) == {"order": tenants, "invoice": tenants, "": tenants}
