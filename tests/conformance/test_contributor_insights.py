"""The Contributor Insights setting of a table and of its global indexes."""

import pytest

from tests.support.endpoint import new_table, random_name


def test_a_table_and_its_index_have_their_own_rules_and_are_listed_page_by_page(client):
    name, keys = random_name(), [{"AttributeName": "c", "KeyType": "HASH"}]
    index = {"IndexName": "by-c", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}
    client.create_table(**new_table(name, "p:S", "c:S", GlobalSecondaryIndexes=[index]))
    client.get_waiter("table_exists").wait(TableName=name)
    for target, mode, kinds in (
        ({"TableName": name}, "ACCESSED_AND_THROTTLED_KEYS", {"PKC", "SKC", "PKT", "SKT"}),
        ({"TableName": name, "IndexName": "by-c"}, "THROTTLED_KEYS", {"PKT"}),
    ):
        assert client.describe_contributor_insights(**target)["ContributorInsightsStatus"] == "DISABLED"
        client.update_contributor_insights(**target, ContributorInsightsAction="ENABLE", ContributorInsightsMode=mode)
        rules = client.describe_contributor_insights(**target)["ContributorInsightsRuleList"]
        expected = {"-".join(["DynamoDBContributorInsights", kind, *target.values()]) for kind in kinds}
        assert {rule.rpartition("-")[0] for rule in rules} == expected
    first = client.list_contributor_insights(TableName=name, MaxResults=1)
    last = client.list_contributor_insights(TableName=name, NextToken=first["NextToken"])
    listed = first["ContributorInsightsSummaries"] + last["ContributorInsightsSummaries"]
    assert [each.get("IndexName") for each in listed] == [None, "by-c"]
    assert "NextToken" not in last
    client.delete_table(TableName=name)


def test_a_missing_table_or_index_is_not_found(client, simple):
    not_found = client.exceptions.ResourceNotFoundException
    for call in (client.describe_contributor_insights, client.list_contributor_insights):
        with pytest.raises(not_found, match="Table: missing not found"):
            call(TableName="missing")
    with pytest.raises(not_found):
        client.update_contributor_insights(TableName=simple, IndexName="missing", ContributorInsightsAction="ENABLE")
