"""When a deleted table is kept for its streams, and for how long."""

import msgspec
import pytest

from tests.support.samples.autoadmin import create, nodes, sample_catalog, sample_table
from trizone.autoadmin.catalog.changes import with_active_tables, with_changed_table, without_table
from trizone.autoadmin.catalog.remains import with_remains, without_expired_streams, without_streams
from trizone.cluster.settings import AutoAdminSettings
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import TableStream

SETTINGS = AutoAdminSettings(cluster_id="c", data="d", stream_retention=100, deleted_tables_kept=2)
NOW = 1_000.0


def deleted(catalog=None, *, disabled=0.0, settings=SETTINGS):
    streams = (TableStream("label", "KEYS_ONLY", 1.0, disabled),)
    catalog = create(catalog or sample_catalog(nodes()), msgspec.structs.replace(sample_table(), streams=streams))
    catalog = catalog.after(with_active_tables(catalog, catalog.topology.tables))
    table = catalog.topology.table_named("orders")
    return catalog.after(with_remains(catalog, without_table(catalog, "orders"), table, NOW, settings))


def kept(catalog):
    topology = catalog.topology
    assert topology.table_names() == []
    assert [id_ for id_ in range(1, 5) if topology.partitions_of(id_)] == list(topology.tables)
    return list(topology.tables)


def test_a_setting_limits_the_deleted_tables():
    assert kept(deleted(deleted(deleted()))) == [2, 3]
    assert kept(deleted(settings=msgspec.structs.replace(SETTINGS, deleted_tables_kept=0))) == []


def test_nothing_is_kept_of_an_expired_stream():
    assert kept(deleted(disabled=NOW - 100)) == []


@pytest.mark.parametrize(("disabled", "end"), [(0.0, NOW + 100), (NOW - 30, NOW + 70)])
def test_remains_end_with_their_last_stream(disabled, end):
    catalog = deleted(disabled=disabled)
    assert without_expired_streams(catalog, end - 1, SETTINGS) is None
    assert kept(catalog.after(without_expired_streams(catalog, end, SETTINGS))) == []


def test_remains_end_when_routers_no_longer_read_them():
    settings, catalog = msgspec.structs.replace(SETTINGS, stream_retention=7 * 86_400), deleted()
    assert without_expired_streams(catalog, NOW + 86_399, settings) is None
    assert kept(catalog.after(without_expired_streams(catalog, NOW + 86_400, settings))) == []


def test_a_cluster_keeps_every_deleted_table_and_a_test_server_eight():
    for is_ephemeral, expected in ((False, 12), (True, 8)):
        catalog, settings = None, AutoAdminSettings(cluster_id="c", data="d", ephemeral=is_ephemeral)
        for _ in range(12):
            catalog = deleted(catalog, settings=settings)
        assert len(catalog.topology.remains) == expected


def test_too_many_deleted_tables_stop_new_streams_and_nothing_else(monkeypatch):
    monkeypatch.setattr("trizone.autoadmin.catalog.changes.DELETED_TABLES_MAX", 2)
    catalog = deleted(deleted())
    with pytest.raises(ApiError, match="discard-stream orders --deleted"):
        deleted(catalog)
    catalog = create(catalog, sample_table())
    catalog = catalog.after(with_active_tables(catalog, catalog.topology.tables))
    table = catalog.topology.table_named("orders")
    streamed = msgspec.structs.replace(table, streams=(TableStream("new", "KEYS_ONLY", NOW),))
    with pytest.raises(ApiError, match="2 deleted tables still keep their streams"):
        with_changed_table(catalog, "orders", streamed, table.schema_version)
    catalog = catalog.after(without_streams(catalog, 1, ["label"], ""))
    assert with_changed_table(catalog, "orders", streamed, table.schema_version).update.tables[0].table.stream
