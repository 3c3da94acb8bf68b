"""The setting for point-in-time recovery."""

from unittest.mock import AsyncMock

from tests.support.fakes.router_tables import Catalog, ask, error, on_demand


def request(enabled, **more):
    return {"TableName": "abc", "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": enabled, **more}}


async def test_the_period_stays_until_recovery_is_disabled(caplog):
    catalog = Catalog(on_demand())
    catalog.archive.window = AsyncMock(return_value=None)
    steps = [(request(True, RecoveryPeriodInDays=7), 7), (request(True), 7), (request(False), 0), (request(True), 35)]
    for body, days in steps:
        caplog.clear()
        answer = await ask("UpdateContinuousBackups", body, catalog)
        assert answer == await ask("DescribeContinuousBackups", {"TableName": "abc"}, catalog)
        assert answer["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"] == (
            {"PointInTimeRecoveryStatus": "ENABLED", "RecoveryPeriodInDays": days}
            if days
            else {"PointInTimeRecoveryStatus": "DISABLED"}
        )
        assert ("cannot restore the table" in caplog.text) == bool(days)


async def test_disabling_takes_no_period():
    found = await error("UpdateContinuousBackups", request(False, RecoveryPeriodInDays=7), on_demand())
    assert "Cannot specify RecoveryPeriodInDays when disabling" in found.message


async def test_a_missing_table_has_the_error_of_backup_operations():
    found = await error("UpdateContinuousBackups", request(True))
    assert (found.type, found.message) == ("TableNotFoundException", "Table not found: abc")
