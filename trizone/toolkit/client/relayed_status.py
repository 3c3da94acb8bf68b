"""Reads a cluster's status through a router, which asks the other processes."""

from google.protobuf.message import DecodeError

from trizone.cluster.clients.survey import PATH, Survey
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.status_model import Status, status_of
from trizone.toolkit.client.status_reading import StatusReader


class RelayedStatusReader(StatusReader):
    """The reader for a cluster of which only an endpoint is known."""

    def __init__(self, router: RouterClient) -> None:
        self._router = router

    def survey(self, path: str = PATH) -> Survey:
        """Have the router collect the reports."""
        return self._router.ask(Survey, "GET", path)

    def evaluate(self, survey: Survey) -> Status:
        """Return the status that the router's survey shows."""
        try:
            return status_of(str(self._router.endpoint), survey)
        except DecodeError:
            raise self._router.foreign() from None
