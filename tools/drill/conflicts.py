"""Writes the same items of a global table in two regions."""

from collections.abc import Mapping
from itertools import permutations

from tools.drill.commands import comes_true
from tools.drill.verdicts import Authors, last_writer_check
from trizone.errors import CommandError
from trizone.scenario.checks import ScenarioCheck
from trizone.scenario.workload.tables import key_of
from trizone.toolkit.client.dynamo_client import DynamoClient

TABLE = "drill-last-writer"
REPLICATION_TIMEOUT_S = 60.0


class ConflictingWriters:
    """Each region is the last writer of some items, so that a rule which prefers one region fails."""

    def __init__(self, routers: Mapping[str, DynamoClient]) -> None:
        self._routers = routers
        self._winners: dict[str, str] = {}

    def create_table(self) -> None:
        """Create it in both regions."""
        (_, router), (other, _) = self._routers.items()
        router.create_and_wait(
            {
                "TableName": TABLE,
                "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
                "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
                "BillingMode": "PAY_PER_REQUEST",
            }
        )
        router.call("UpdateTable", TableName=TABLE, ReplicaUpdates=[{"Create": {"RegionName": other}}])

        def is_active() -> bool:
            replicas = router.call("DescribeTable", TableName=TABLE)["Table"].get("Replicas", ())
            return any((each["RegionName"], each["ReplicaStatus"]) == (other, "ACTIVE") for each in replicas)

        if not comes_true(is_active, REPLICATION_TIMEOUT_S):
            raise CommandError(f"The table {TABLE} got no replica in {other}.", code=1)

    def write_first(self) -> None:
        """Write the items that must lose, and one without a rival."""
        for region, other in permutations(self._routers):
            for key in (f"only-in-{region}", f"replaced-in-{other}", f"deleted-in-{other}", f"deleted-in-{region}"):
                self._put(region, key)

    def write_last(self) -> None:
        """Replace and delete the other region's items."""
        for region, router in self._routers.items():
            self._put(region, f"replaced-in-{region}")
            router.call("DeleteItem", TableName=TABLE, Key=key_of(f"deleted-in-{region}"))
            del self._winners[f"deleted-in-{region}"]

    def read(self) -> Authors:
        """What each region holds now."""
        return {region: _authors_in(router) for region, router in self._routers.items()}

    def check(self, apart: Authors) -> ScenarioCheck:
        """Wait for the regions to agree, and judge. `apart` is what they held at the end of the cut."""
        comes_true(lambda: all(items == self._winners for items in self.read().values()), REPLICATION_TIMEOUT_S)
        return last_writer_check(self._winners, apart, self.read())

    def _put(self, region: str, key: str) -> None:
        self._routers[region].call("PutItem", TableName=TABLE, Item=key_of(key) | {"author": {"S": region}})
        self._winners[key] = region


def _authors_in(router: DynamoClient) -> dict[str, str]:
    items = router.listed("Scan", "Items", "Key", TableName=TABLE, ConsistentRead=True)
    return {item["id"]["S"]: item["author"]["S"] for item in items}
