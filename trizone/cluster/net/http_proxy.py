"""Chooses the HTTP proxy that the environment names for a URL.

It reads the variables as obstore does (hyper-util, matcher.rs), so that all requests to a bucket take the same way.
"""

import os
from base64 import b64encode
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import NamedTuple
from urllib.parse import unquote, urlsplit


class HttpProxy(NamedTuple):
    """A proxy, and the headers that authenticate to it."""

    host: str
    port: int
    has_tls: bool
    headers: dict[str, str]


def proxy_for(url: str) -> HttpProxy | None:
    """Return the proxy from HTTP_PROXY, HTTPS_PROXY or ALL_PROXY, unless NO_PROXY has the host. Raises ValueError."""
    if "REQUEST_METHOD" in os.environ:  # under CGI, a client can set HTTP_PROXY
        return None
    target = urlsplit(url)
    named = _variable(f"{target.scheme}_proxy") or _variable("all_proxy")
    if not named or any(_covers(entry.strip(), target.hostname or "") for entry in _variable("no_proxy").split(",")):
        return None
    proxy = urlsplit(named if "://" in named else f"http://{named}")
    if proxy.scheme not in ("http", "https") or not proxy.hostname:
        raise ValueError(f"The proxy for {url} must be an http:// or https:// URL.")
    login = b64encode(unquote(f"{proxy.username}:{proxy.password or ''}").encode()).decode()
    headers = {"proxy-authorization": f"Basic {login}"} if proxy.username else {}
    has_tls = proxy.scheme == "https"
    return HttpProxy(proxy.hostname, proxy.port or (443 if has_tls else 80), has_tls, headers)


def _variable(name: str) -> str:
    """Return a variable's value. Its name in upper case wins, even if that value is empty."""
    return os.environ.get(name.upper(), os.environ.get(name, ""))


def _covers(entry: str, host: str) -> bool:
    """Return whether an entry of NO_PROXY is `*`, the host, a domain above it, or a network that contains it."""
    with suppress(ValueError):
        return ip_address(host) in ip_network(entry, strict=False)
    return entry == "*" or f".{host}".endswith(f".{entry.lower().lstrip('.')}")
