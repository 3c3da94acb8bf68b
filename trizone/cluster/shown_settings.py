"""Decides which settings may leave a process, as in a support bundle. Pure.

A number or a switch is always shown. A text is shown only if its setting is listed here, so a new secret stays hidden.
"""

import math
import re
from collections.abc import Mapping
from typing import Final

HIDDEN: Final = "(hidden)"
_NAMES: Final = ("account_id", "cluster_id", "dax_cluster_name", "fork", "kms_default_key", "launch_id", "name", "zone")
_REGIONS: Final = ("fork_regions", "region", "regions", "s3_region")
_CHOICES: Final = (
    *("auth", "consistent_reads", "faults", "forward_regions", "leaders"),
    *("log_format", "log_level", "throttling"),
)
_ADDRESSES: Final = (
    *("advertise", "dax_advertise", "listen", "metrics_listen", "own_listen"),
    *("auto_admins", "peers", "replicators", "seeds"),
)
_URLS: Final = (
    *("archive", "console_url", "page_origins", "region_archives", "region_endpoints"),
    *("kinesis_endpoint", "kms_endpoint", "lambda_endpoint", "router_endpoint", "s3_endpoint"),
)
_PATHS: Final = (
    *("credentials_file", "data", "encryption_key_file", "key_file", "region_authorities", "router_authorities"),
    *("dax_certificate", "dax_key", "https_certificate", "https_key", "tls_authorities", "tls_certificate", "tls_key"),
)
"""These name files. The files themselves are never read for a report."""
SHOWN_TEXTS: Final = frozenset((*_NAMES, *_REGIONS, *_CHOICES, *_ADDRESSES, *_URLS, *_PATHS))
_URL_CREDENTIALS: Final = re.compile(r"(?<=://)[^/\s]*@")


def shown_settings(settings: Mapping[str, object]) -> dict[str, object]:
    """Return the settings as JSON's values, with `HIDDEN` in place of each text that is set and may be secret."""
    return {name: _shown(name, value) for name, value in settings.items()}


def has_secret(settings: Mapping[str, object]) -> bool:
    """Return whether any of these settings would be hidden."""
    return HIDDEN in str(shown_settings(settings))


def without_url_credentials(text: str) -> str:
    """Hide the user and password of each URL in the text."""
    return _URL_CREDENTIALS.sub(f"{HIDDEN}@", text)


def _shown(name: str, value: object) -> object:
    if isinstance(value, float) and not math.isfinite(value):
        return str(value)
    if isinstance(value, int | float) or value == "":
        return value
    if isinstance(value, list | tuple):
        return [_shown(name, each) for each in value]
    return without_url_credentials(value) if isinstance(value, str) and name in SHOWN_TEXTS else HIDDEN
