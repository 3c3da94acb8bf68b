"""Finds a region's endpoint by the setting `region_endpoints`, and the certificates that it may show."""

import ssl
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

import msgspec

from trizone.cluster.net.trust import trusting
from trizone.cluster.security.https import TlsError
from trizone.cluster.settings import RouterSettings


class _RunningRegion(msgspec.Struct):
    """The part of a data directory's run.json that a router reads."""

    endpoint: str


class RegionEndpoint(NamedTuple):
    """Where a region is served: at a fixed `url`, or wherever the `trizone up` of its `folder` listens."""

    url: str = ""
    folder: str = ""

    def current_url(self) -> str:
        """Return the URL, or "" if the folder names none. Each start with `--only` may choose another port."""
        if not self.folder:
            return self.url
        try:
            return msgspec.json.decode(Path(self.folder, "run.json").read_bytes(), type=_RunningRegion).endpoint
        except OSError, ValueError, msgspec.DecodeError:
            return ""


def endpoint_of(region: str, settings: RouterSettings) -> RegionEndpoint:
    """Return the region's entry in the settings, or an empty one."""
    url = dict(each.split("=", 1) for each in settings.region_endpoints).get(region, "")
    return RegionEndpoint(folder=unquote(urlsplit(url).path)) if url.startswith("file:") else RegionEndpoint(url)


def trusted_by(settings: RouterSettings) -> ssl.SSLContext:
    """Return a context that trusts the system's authorities, `region_authorities`, and this router's certificate.

    Raises TlsError.
    """
    context = trusting()
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    for path in filter(None, (settings.region_authorities, settings.https_certificate)):
        try:
            context.load_verify_locations(path)
        except OSError as error:
            raise TlsError(f"{path} has no readable certificate.") from error
    return context
