"""The options of the test server, and the settings that it passes to its clusters."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Literal

from trizone.cluster.configuration import implied_by
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.cluster.settings import AutoAdminSettings, RouterSettings, Settings, StorageNodeSettings
from trizone.errors import CommandError
from trizone.migration.retired_settings import without_retired
from trizone.operator_tools.launcher.overrides import overridden
from trizone.testing.embedded.observable_settings import ADMIN_SETTINGS, NODE_SETTINGS, ROUTER_SETTINGS

if TYPE_CHECKING:
    from trizone.toolkit.client.router_client import RouterClient

type Prepare = Callable[[RouterClient], None]
"""Gives a new cluster the tables and items of --stack and --seed. It blocks, and raises CommandError or ClientError."""
HTTP_SETTINGS: Final = ("page_origins", "console_url", "root_status")
OWN_SETTINGS: Final = ("faults", "log_level", "log_format", *HTTP_SETTINGS)
DEFAULT_KEY: Final = "any"


@dataclass
class ServerOptions:
    """The test server's options. The constructor raises CommandError for an invalid setting.

    `settings` has the texts of --set. They are parsed into `router`, which the server itself reads, and into
    `router_values`, `admin_values` and `node_values`, which override the defaults of each cluster's services.
    """

    region: str = "us-east-1"
    isolates: Literal["", "regions", "keys"] = ""
    """What gets a cluster of its own: nothing, each region, or with "keys" each pair of access key and region."""
    default_key: str = DEFAULT_KEY
    settings: Mapping[str, str] = field(default_factory=dict)
    prepare: Prepare | None = None
    repairs: bool = False
    """Whether to repair the table definitions that moto accepts and DynamoDB refuses."""
    keep_credentials: bool = False
    """Whether the command of `trizone run` keeps the user's AWS keys and profiles."""

    def __post_init__(self) -> None:
        self.settings = without_retired(self.settings)
        known = {*ROUTER_SETTINGS, *NODE_SETTINGS, *ADMIN_SETTINGS, *OWN_SETTINGS}
        unknown = self.settings.keys() - known
        if name := min(unknown, default=""):
            raise CommandError(f"--set: a single process has no setting {name}.{suggestion(closest(name, known))}")
        # These objects only serve to parse values, so their required fields get the placeholder "-".
        self.router = overridden(RouterSettings(cluster_id="-", faults="on"), self.settings)
        node = StorageNodeSettings(cluster_id="-", name="-", zone="-", data="-")
        self.router_values = self._values(self.router, (*ROUTER_SETTINGS, *HTTP_SETTINGS))
        self.admin_values = self._values(AutoAdminSettings(cluster_id="-", data="-"), ADMIN_SETTINGS)
        self.node_values = self._values(node, NODE_SETTINGS)

    def _values(self, defaults: Settings, names: tuple[str, ...]) -> dict[str, Any]:
        """Return the parsed values of the user's settings among `names`, and the settings that those imply."""
        given = {name: text for name, text in self.settings.items() if name in names}
        typed = overridden(defaults, given) if given else defaults
        values = {name: getattr(typed, name) for name in given}
        return values | implied_by(values)
