"""The setting for point-in-time recovery."""

from unittest.mock import AsyncMock

import pytest

from tests.support.builders.router import request_context, router_settings
from tests.support.fakes.router_tables import Catalog, ask, error, on_demand
from trizone.dynamo.errors import ApiError
from trizone.router.apis.cloudformation.dry_run import dry_run
from trizone.router.apis.dynamodb import update_continuous_backups
from trizone.router.tables.continuous_backups import describe_backups


def request(enabled, **more):
    return {"TableName": "abc", "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": enabled, **more}}


async def test_the_period_stays_until_recovery_is_disabled():
    catalog = Catalog(on_demand())
    catalog.archive.window = AsyncMock(return_value=None)
    catalog.archive.is_missing = AsyncMock(return_value=False)
    steps = [(request(True, RecoveryPeriodInDays=7), 7), (request(True), 7), (request(False), 0), (request(True), 35)]
    for body, days in steps:
        answer = await ask("UpdateContinuousBackups", body, catalog)
        assert answer == await ask("DescribeContinuousBackups", {"TableName": "abc"}, catalog)
        assert answer["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"] == (
            {"PointInTimeRecoveryStatus": "ENABLED", "RecoveryPeriodInDays": days}
            if days
            else {"PointInTimeRecoveryStatus": "DISABLED"}
        )


async def test_recovery_is_refused_without_an_archive_also_in_a_stacks_plan():
    context = request_context(catalog=Catalog(table := on_demand()))
    with pytest.raises(ApiError, match="needs an archive"):
        await update_continuous_backups.handle(request(True), context)
    with pytest.raises(ApiError, match="needs an archive"):
        dry_run(context, "UpdateContinuousBackups", request(True), table)
    assert dry_run(context, "UpdateContinuousBackups", request(False), table) == table


@pytest.mark.parametrize(("routers_archive", "leader_lacks_one"), [("", False), ("none", True), ("file:///a", True)])
async def test_a_stored_setting_is_shown_as_disabled_without_an_archive(routers_archive, leader_lacks_one):
    catalog = Catalog(table := on_demand(recovery_days=7))
    catalog.archive.window = AsyncMock(return_value=None)
    catalog.archive.is_missing = AsyncMock(return_value=leader_lacks_one)
    context = request_context(catalog=catalog, settings=router_settings(archive=routers_archive))
    shown = (await describe_backups(table, context))["ContinuousBackupsDescription"]
    assert shown["PointInTimeRecoveryDescription"] == {"PointInTimeRecoveryStatus": "DISABLED"}


async def test_disabling_takes_no_period():
    found = await error("UpdateContinuousBackups", request(False, RecoveryPeriodInDays=7), on_demand())
    assert "Cannot specify RecoveryPeriodInDays when disabling" in found.message


async def test_a_missing_table_has_the_error_of_backup_operations():
    found = await error("UpdateContinuousBackups", request(True))
    assert (found.type, found.message) == ("TableNotFoundException", "Table not found: abc")
