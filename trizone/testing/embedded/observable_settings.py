"""The settings that `trizone.Cluster` accepts, by service: those whose effect a client can observe."""

from collections.abc import Mapping
from typing import Any, get_type_hints

import msgspec

from trizone.cluster.configuration import implied_by, problem_text
from trizone.dynamo.throughput_limits import ThrottlingPolicy
from trizone.testing.embedded.services import KEY_SETTINGS

ROUTER_SETTINGS = (
    "account_id",
    "capture_values",
    "index_wait_seconds",
    "retry_seconds",
    "forward_regions",
    "archive",
    "export_needs_recovery",
    "incremental_export_seconds_min",
    "s3_endpoint",
    "s3_region",
    "s3_access_key_id",
    "s3_secret_access_key",
    "lambda_endpoint",
    "kinesis_endpoint",
    "trigger_access_key_id",
    "trigger_secret_access_key",
    "inaccessible_status_delay",
    *KEY_SETTINGS,
)
NODE_SETTINGS = ("item_collection_bytes_max", "stream_retention", "stream_shard_seconds", "ttl_sweep_interval")
ADMIN_SETTINGS = (
    *(name for name in ThrottlingPolicy.__struct_fields__ if name != "mode"),
    "stream_retention",
    "deleted_tables_kept",
    "partition_bytes",
    "partitions_per_table",
    "partitions_per_table_max",
    "splits_at_once",
    "split_interval",
    "warm_throughput_delay",
)
DAX_SETTINGS = ("dax_bytes_max", "dax_record_ttl", "dax_query_ttl", "dax_refresh_delay")


def checked_among(settings: Mapping[str, Any], names: tuple[str, ...], kind: type) -> dict[str, Any]:
    """Return the settings among `names`, checked against the settings class `kind`. Raises ValueError."""
    checked = {}
    for name in settings.keys() & names:
        try:
            checked[name] = msgspec.convert(settings[name], get_type_hints(kind, include_extras=True)[name])
        except msgspec.ValidationError as error:
            raise ValueError(f"the setting {name} cannot be {settings[name]!r}: {problem_text(str(error))}") from None
    return checked | implied_by(checked)
