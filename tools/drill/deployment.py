"""What the drill's steps need from a cluster, whether it runs in containers or in local processes."""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol

from trizone.scenario.lease import FaultLease
from trizone.toolkit.client.target import Endpoint

REGIONS = ("us-east-1", "eu-west-1")
"""The workload runs in the first."""


class DrillRegion(NamedTuple):
    """A region that runs, and an admin's key for it."""

    name: str
    endpoint: Endpoint
    console: str
    key: str = "any"
    secret: str = "any"

    @property
    def variables(self) -> dict[str, str]:
        """The AWS variables that replace the user's own."""
        credentials = {"AWS_ACCESS_KEY_ID": self.key, "AWS_SECRET_ACCESS_KEY": self.secret, "AWS_SESSION_TOKEN": ""}
        return credentials | {"AWS_REGION": self.name}


class DrillDeployment(Protocol):
    """Processes are named as in the status, and are in the first region. Methods raise CommandError."""

    def start(self, regions: Sequence[str]) -> list[DrillRegion]:
        """Start new, empty regions, and wait until they serve."""

    def start_dashboards(self) -> Mapping[str, str]:
        """Return the address of each, or why it does not run."""

    def auto_admins_in(self, zone: str) -> list[str]:
        """The members that die with a zone."""

    def killed(self, names: Sequence[str], lease: FaultLease) -> AbstractContextManager[None]:
        """Send SIGKILL to these processes, and start them again after the block."""

    def empty_disk(self, node: str) -> None:
        """Delete all files of a killed node."""

    def log_of(self, node: str) -> str:
        """What a node has logged in all its lives."""
