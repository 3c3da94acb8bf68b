"""Every field of a table and an index has a rule, and the rules fit the structs that they name."""

import pytest
from msgspec.structs import replace

from trizone.cluster.archive.records import restored_table
from trizone.dynamo.definition.field_rules import INDEX_RULES, TABLE_RULES, Scope, defaults_in, differ_in
from trizone.dynamo.table import Index, KeySchema, ReplicaSettings, Table, Throughput

INDEX = Index("by-day", KeySchema(("day",)), "ALL")
TABLE = Table(1, "orders", 1, {"id": "S", "day": "N"}, KeySchema(("id",)), 0.0, global_indexes=(INDEX,))


@pytest.mark.parametrize(("struct", "rules"), [(Table, TABLE_RULES), (Index, INDEX_RULES)])
def test_each_field_has_a_rule_and_each_rule_a_field(struct, rules):
    assert set(rules) == set(struct.__struct_fields__), "Decide in field_rules.py where a new field is copied."


def test_a_cluster_restore_keeps_all_that_a_table_restore_keeps():
    rules = (*TABLE_RULES.values(), *INDEX_RULES.values())
    assert all(Scope.CLUSTER_RESTORE in rule.scopes for rule in rules if Scope.TABLE_RESTORE in rule.scopes)


def test_rules_name_only_replica_settings_that_exist():
    assert set(defaults_in(Scope.REPLICA_SETTING)) <= set(ReplicaSettings.__struct_fields__)


@pytest.mark.parametrize(
    ("changed", "scopes"),
    [
        (replace(TABLE, tags={"team": "shop"}), []),
        (replace(TABLE, ttl_attribute="expires"), [Scope.SHARED, Scope.SCHEMA]),
        (TABLE.with_derived([replace(INDEX, throughput=Throughput(1, 1))]), [Scope.SHARED]),
        (TABLE.with_derived([]), [Scope.SHARED, Scope.SCHEMA]),
    ],
)
def test_a_change_counts_only_in_the_scopes_of_its_field(changed, scopes):
    assert [scope for scope in (Scope.SHARED, Scope.SCHEMA) if differ_in(TABLE, changed, scope)] == scopes


def test_restores_treat_a_setting_of_an_index_like_that_of_its_table():
    settings = (TABLE_RULES.keys() & INDEX_RULES.keys()) - {"name", "vector"}  # these mean something else in a table
    for name in settings:
        assert INDEX_RULES[name].scopes & Scope.RESTORES == TABLE_RULES[name].scopes & Scope.RESTORES, name


@pytest.mark.parametrize(("scope", "warm"), [(Scope.CLUSTER_RESTORE, (15_000, 9_000)), (Scope.TABLE_RESTORE, (0, 0))])
def test_only_a_cluster_restore_keeps_the_warm_throughput_of_an_index(scope, warm):
    table = TABLE.with_derived([replace(INDEX, warm_read=15_000, warm_write=9_000)])
    (index,) = restored_table(table, "orders", "id", 1.0, scope).global_indexes
    assert (index.warm_read, index.warm_write) == warm
