"""Two regions that enforce policies, and requests of users who have just the given statements."""

import orjson
import pytest

from tests.integration.regions.calls import EAST, WEST
from tests.integration.regions.linked import Regions
from tests.support.samples.access import HERE, account
from trizone.cluster.encryption.key_file import change_keys, create_key_file, new_key
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.dynamo.errors import ApiError
from trizone.router.core.principal import Principal


class EnforcingRegions(Regions):
    def call(self, statements, operation, body):
        """The result of a request in the first region."""
        caller, gateway = Principal("key", account(*statements), HERE), self.clusters[EAST].router._gateway
        return orjson.loads(self.run(gateway.invoke(operation, orjson.loads(orjson.dumps(body)), caller)) or b"{}")

    def refusal(self, statements, operation, body):
        """The message with which the request is denied."""
        with pytest.raises(ApiError) as raised:
            self.call(statements, operation, body)
        assert raised.value.type == "AccessDeniedException", raised.value
        return raised.value.message

    def authorize(self, statements, operation, body):
        """Raise unless the request is allowed. It does not run."""
        caller, gateway = Principal("key", account(*statements), HERE), self.clusters[EAST].router._gateway
        self.run(gateway.guard.authorize_with_reads(caller, gateway._by_name[operation], body, gateway.base_context))


@pytest.fixture(scope="package")
def payroll_key():
    return new_key("payroll", SystemRandom())


@pytest.fixture(scope="package")
def regions(tmp_path_factory, payroll_key):
    folder = tmp_path_factory.mktemp("policies")
    create_key_file(folder / "keys", SystemRandom())
    change_keys(folder / "keys", lambda keys: (*keys, payroll_key))
    settings = {"encryption_key_file": str(folder / "keys")}
    with EnforcingRegions(folder, EAST, WEST, credentials=("any", "any"), router_settings=settings) as regions:
        yield regions
