"""Finds a cluster's routers. The commands that only send HTTP need no more than this."""

import os
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import cached_property
from pathlib import Path

from trizone.cluster.net.advertise import reachable
from trizone.cluster.settings import RouterSettings, Settings
from trizone.dynamo.errors import ApiError
from trizone.errors import UnreachableError
from trizone.toolkit.client.dynamo_client import UNSIGNED
from trizone.toolkit.client.located_cluster import LocatedCluster, file_keys, url_prefix
from trizone.toolkit.client.router_client import RouterClient, client_error
from trizone.toolkit.client.status_choice import status_reader
from trizone.toolkit.client.target import Endpoint, SettingsFiles, parse_endpoint


class ClusterRouters(LocatedCluster):
    """The blocking clients of one cluster's routers. Its methods and properties raise ClientError."""

    @cached_property
    def routers(self) -> list[RouterClient]:
        """Each router of `trizone up`, the endpoint in a router's settings, or the routers that a survey finds."""
        if isinstance(self.target, Endpoint):
            return [RouterClient(self.target, self.variables)]
        settings = self.settings
        run = self.run_file()
        # Without a run file the target is settings files. Port 0 in them means any free port, so a survey must tell.
        if run is None and isinstance(settings, RouterSettings) and not settings.listen.endswith(":0"):
            addresses = [reachable(settings.listen, settings.advertise)]
        elif run is None:
            addresses = list(status_reader(self).status().own_addresses)
        else:
            addresses = [each.address for each in run.processes if each.role == "router"]
        if not addresses:
            raise UnreachableError(f"No router of cluster {settings.cluster_id} is known; name one with --endpoint.")
        routers = [self.router_at(address) for address in addresses]
        if run is None:
            return _routers_of_cluster(routers, settings.cluster_id)
        for each in routers:
            each.shared_endpoint = parse_endpoint(run.endpoint)
        return routers

    def router_at(self, address: str) -> RouterClient:
        """Return a client of the cluster's router at host:port. It has not been called yet."""
        if isinstance(self.target, Endpoint):
            return RouterClient(parse_endpoint(address)._replace(scheme=self.target.scheme), self.variables)
        settings = self.settings
        variables = {"AWS_REGION": settings.region}
        if settings.tls_authorities and (isinstance(self.target, Path) or not os.environ.get("AWS_CA_BUNDLE")):
            variables["AWS_CA_BUNDLE"] = settings.tls_authorities
        if isinstance(self.target, SettingsFiles) and "AWS_ACCESS_KEY_ID" not in {**os.environ, **self.variables}:
            variables |= _admin_variables(settings)
        return RouterClient(parse_endpoint(url_prefix(settings) + address), {**variables, **self.variables})

    @property
    def router(self) -> RouterClient:
        """The first of `routers`."""
        return self.routers[0]

    def endpoint(self) -> Endpoint:
        """Return the endpoint for applications, which all routers of `trizone up` share."""
        run = self.run_file()
        return parse_endpoint(run.endpoint) if run else self.router.probe()

    @contextmanager
    def api(self, *, any_server: bool = False) -> Iterator[RouterClient]:
        """Yield a router that answers, for DynamoDB's API. An ApiError in the block becomes a ClientError.

        `any_server` also accepts a server that refuses the health check.
        """
        with closing(RouterClient(self.router.probe(any_status=any_server), self.router.variables)) as client:
            client.shared_endpoint = self.router.shared_endpoint
            try:
                yield client
            except ApiError as error:
                advice = " Set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION."
                raise client_error(error, advice if error.type in UNSIGNED else "") from None


def _admin_variables(settings: Settings) -> dict[str, str]:
    """Return the variables that sign as the first admin in a router's credentials file, if it has one."""
    for key in file_keys(settings):
        if key.user.admin:
            return {"AWS_ACCESS_KEY_ID": key.id, "AWS_SECRET_ACCESS_KEY": key.secret, "AWS_SESSION_TOKEN": ""}
    return {}


def _routers_of_cluster(routers: list[RouterClient], cluster_id: str) -> list[RouterClient]:
    """Return the routers that belong to the cluster. Raises the first one's error if none does.

    An address such as 127.0.0.1:8000 leads to another cluster on another machine, or once its own has stopped.
    """
    own = []
    errors = []
    for router in routers:
        try:
            router.check_cluster(cluster_id)
            own.append(router)
        except UnreachableError as error:
            errors.append(error)
    if not own:
        raise errors[0]
    return own
