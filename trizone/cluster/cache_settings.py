"""Settings of the cache for DAX clients. The text below a setting is its entry in docs/running/configuration.md."""

from typing import Annotated

from msgspec import Meta

from trizone.cluster.settings import (
    ENDPOINT,
    HOST_PORT_OR_NOTHING,
    WORD,
    Address,
    Bytes,
    Settings,
    SettingsError,
    Text,
)

DAX_PORT = 8111
Lifetime = Annotated[float, Meta(ge=0, le=1_000_000_000)]


class CacheSettings(Settings, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A cache for DAX clients. Of the shared settings it uses `region`, `metrics_listen` and those of the log."""

    cluster_id: Text = "any"  # it calls a router like any client
    listen: Address = f"127.0.0.1:{DAX_PORT}"
    """The address for DAX clients. Beyond loopback it needs `dax_certificate`, and routers with authentication."""
    dax_advertise: Annotated[str, Meta(pattern=HOST_PORT_OR_NOTHING)] = ""
    """The address to which discovery sends clients, as behind a port mapping. Empty: the one that they reached."""
    dax_cluster_name: Annotated[str, Meta(pattern=WORD, min_length=1)] = "trizone"
    """The end of the ARN on which users need `dax:` actions: `arn:aws:dax:REGION:ACCOUNT:cache/NAME`."""
    dax_bytes_max: Bytes = 256 << 20
    """The size of the item cache and the query cache together."""
    dax_record_ttl: Lifetime = 300.0
    """How long an item is cached. 0: until it is evicted."""
    dax_query_ttl: Lifetime = 300.0
    """How long the result of a Query or Scan is cached. 0: not at all."""
    dax_refresh_delay: Lifetime = 0.0
    """How long the items of a transaction stay stale after its reply."""
    dax_certificate: str = ""
    """File with the certificate chain for `daxs://` (PEM). Needs `dax_key`. Empty: `dax://`, without TLS."""
    dax_key: str = ""
    """File with that certificate's private key (PEM)."""
    router_endpoint: Annotated[str, Meta(pattern=ENDPOINT, min_length=1)] = "http://127.0.0.1:8000"
    """The cluster's endpoint."""
    router_authorities: str = ""
    """File with the authorities that an HTTPS `router_endpoint` is checked against (PEM). Empty: the system's."""
    dax_access_key_id: Annotated[str, Meta(pattern=WORD)] = ""
    """The access key of the user as whom the cache reads and writes tables. Empty: requests are not signed."""
    dax_secret_access_key: str = ""
    """That key's secret."""

    def __post_init__(self) -> None:
        if bool(self.dax_certificate) != bool(self.dax_key):
            raise SettingsError("dax_certificate and dax_key go together, and one of them is missing.")
