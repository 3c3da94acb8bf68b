"""Changes and describes the Contributor Insights setting of tables and global indexes.

Trizone tracks hot keys whatever the setting says. An `index` of None stands for the table itself.

The rules and messages follow the API reference and recorded DynamoDB responses.
"""

from typing import Any, Final

import msgspec

from trizone.dynamo.definition.stored_times import is_recent
from trizone.dynamo.errors import resource_not_found, validation
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Index, Insights, Table

ALL_KEYS: Final = "ACCESSED_AND_THROTTLED_KEYS"
TRANSITION_SECONDS: Final = 1.0
"""How long the status is ENABLING or DISABLING, so that code which waits for it is exercised."""
RULE_NAME_MAX: Final = 128


def find_index(table: Table, name: str | None) -> Index | None:
    """Return the global index of this name; None without a name. Raises `ResourceNotFoundException`."""
    index = next((each for each in table.global_indexes if each.name == name), None)
    if name is not None and index is None:
        raise resource_not_found(f"Requested resource not found: Index: {name} not found for table: {table.name}")
    return index


def status_of(table: Table, index: Index | None, now: float) -> str:
    """Return the `ContributorInsightsStatus`. `now` is in seconds since the epoch."""
    setting = _setting(table, index)
    if setting is None:
        return "DISABLED"
    if is_recent(setting.changed, now, TRANSITION_SECONDS):
        return "ENABLING" if setting.enabled else "DISABLING"
    return "ENABLED" if setting.enabled else "DISABLED"


def with_insights(table: Table, body: dict[str, Any], now: float) -> Table:
    """Return the table after an UpdateContributorInsights request. Raises ApiError."""
    index = find_index(table, body.get("IndexName"))
    enable = body["ContributorInsightsAction"] == "ENABLE"
    before = _setting(table, index) or Insights(False, "", 0)  # never set: disabled, and without a mode
    if not enable and status_of(table, index, now) == "ENABLING":
        raise validation(
            "Table or Index is not in a valid state to update Key Access Insights: "
            "ContributorInsights Status must be ENABLED or FAILED to perform DISABLE operation.",
            Reason.BUSY,
        )
    mode = body.get("ContributorInsightsMode", ALL_KEYS) if enable else before.mode
    if (enable, mode) == (before.enabled, before.mode):
        return table
    # Settings are keyed by table id; an index is stored as a table of its own. Those of deleted indexes are dropped.
    ids = {table.id, *(each.table for each in table.global_indexes)}
    settings = {each: setting for each, setting in table.insights.items() if each in ids}
    settings[index.table if index else table.id] = Insights(enable, mode, now)
    return msgspec.structs.replace(table, insights=settings)


def summary(table: Table, index: Index | None, now: float) -> dict[str, Any]:
    """Return a `ContributorInsightsSummary`."""
    status = status_of(table, index, now)
    setting = _setting(table, index)
    shown = {"TableName": table.name, "ContributorInsightsStatus": status}
    if index is not None:
        shown["IndexName"] = index.name
    if setting is not None and status != "DISABLED":
        shown["ContributorInsightsMode"] = setting.mode
    return shown


def description(table: Table, index: Index | None, now: float) -> dict[str, Any]:
    """Return the response of DescribeContributorInsights."""
    shown = summary(table, index, now)
    setting = _setting(table, index)
    if setting is not None:
        shown["LastUpdateDateTime"] = round(setting.changed, 3)
        if setting.enabled:
            shown["ContributorInsightsRuleList"] = _rule_names(table, index, setting)
    return shown


def _setting(table: Table, index: Index | None) -> Insights | None:
    return table.insights.get(index.table if index else table.id)


def _rule_names(table: Table, index: Index | None, setting: Insights) -> list[str]:
    """Return the names of the CloudWatch rules that DynamoDB would create.

    PK and SK stand for partition key and sort key, C and T for accessed and throttled.
    """
    resource = f"{table.name}-{index.name}" if index else table.name
    time = f"-{int(setting.changed * 1000)}"
    kinds = ["C", "T"] if setting.mode == ALL_KEYS else ["T"]
    keys = ["PK", "SK"] if (index or table).keys.range else ["PK"]
    return [
        f"DynamoDBContributorInsights-{key}{kind}-{resource}"[: RULE_NAME_MAX - len(time)] + time
        for kind in kinds
        for key in keys
    ]
