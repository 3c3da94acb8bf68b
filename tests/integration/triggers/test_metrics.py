"""A router's metrics of triggers."""

from tests.integration.api.streams import arn_of, create, key
from tests.integration.threaded_services import ThreadedServices, client_of
from tests.support.invoke_server import InvokeServer
from tests.support.waiting import eventually
from trizone.router.collector import RouterMetrics


def scraped(site):
    """The values for mappings, by the end of the metric's name."""

    async def collect():
        samples = [each for family in RouterMetrics(site.services.router).collect() for each in family.samples]
        return {each.name.split("_", 3)[3]: each.value for each in samples if each.labels.get("kind") == "lambda"}

    return site.run(collect())


def add(api, stream, function, **members):
    members |= {"EventSourceArn": stream, "FunctionName": function, "StartingPosition": "LATEST"}
    return api.create_event_source_mapping(**members)["UUID"]


def test_counters_outlast_terms_and_end_with_their_mapping():
    with InvokeServer() as server, ThreadedServices(router_settings={"lambda_endpoint": server.url}) as site:
        api, table = client_of(site.services.router, "lambda"), create(site.client)
        uuid = add(api, arn_of(site.client, table), "count", MaximumRetryAttempts=0)
        eventually(lambda: scraped(site).get("records_dropped_total") == 0)
        for term, function in enumerate((lambda _: None, lambda _: 1 / 0, lambda _: None), 1):
            server.functions["count"] = function
            api.update_event_source_mapping(UUID=uuid, Enabled=True)
            site.client.put_item(TableName=table, Item=key(str(term)))
            eventually(lambda term=term: len(server.events["count"]) == term)
            eventually(lambda: scraped(site).get("lag_seconds") == 0)
            assert scraped(site)["owned"] == 1
            api.update_event_source_mapping(UUID=uuid, Enabled=False)
            eventually(lambda: "lag_seconds" not in scraped(site))
        counts = {"records_handled_total": 2, "records_dropped_total": 1, "failed_calls_total": 1}
        assert scraped(site) == {"enabled": 0, "owned": 0, "failures_total": 1, **counts}
        server.functions["count"] = lambda _: 1 / 0
        api.update_event_source_mapping(UUID=uuid, Enabled=True, MaximumRetryAttempts=-1)
        site.client.put_item(TableName=table, Item=key("stuck"))
        eventually(lambda: scraped(site).get("lag_seconds", 0) > 0)
        api.delete_event_source_mapping(UUID=uuid)
        eventually(lambda: scraped(site) == {"enabled": 0, "owned": 0})


def test_a_mapping_that_no_router_can_deliver_is_enabled_and_not_owned():
    with ThreadedServices() as site:
        api, stream = client_of(site.services.router, "lambda"), arn_of(site.client, create(site.client))
        add(api, stream, "wanted")
        add(api, stream, "off", Enabled=False)
        assert scraped(site) == {"enabled": 1, "owned": 0}
