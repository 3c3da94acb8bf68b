"""The interface of the two ways to read a cluster's status: `direct_status` and `relayed_status`.

A *survey* is the raw reports of all processes, from which the status is computed.
"""

from abc import ABC, abstractmethod
from copy import replace

from trizone.cluster.clients.survey import DISK_PATH, PATH, Survey
from trizone.toolkit.client.disk_status import disk_use_of
from trizone.toolkit.client.status_model import Status


class StatusReader(ABC):
    """A blocking reader of one cluster's status. Its methods raise ClientError."""

    @abstractmethod
    def survey(self, path: str = PATH) -> Survey:
        """Collect the reports of all processes. `path` is the page to read if a router has to ask them."""

    @abstractmethod
    def evaluate(self, survey: Survey) -> Status:
        """Return the status that a survey of this cluster shows."""

    def status(self, path: str = PATH) -> Status:
        """Take a survey, and return the status that it shows."""
        status = self.evaluate(survey := self.survey(path))
        return replace(status, disk_use=disk_use_of(survey)) if path == DISK_PATH else status
