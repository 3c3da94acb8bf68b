"""The page that a browser gets at a router's address."""

import html
import re
import shlex
from collections.abc import Mapping
from typing import Final

_HTML: Final = re.compile(rb"(?:^|,)\s*text/html\s*(?:$|,|;(?!\s*q=0[.0]*\s*(?:$|,)))", re.IGNORECASE)
"""Matches text/html in an Accept header, unless its weight is 0."""
_PAGE: Final = """<!doctype html>
<html lang="en"><title>Trizone</title><link rel="icon" href="data:,">
<meta name="viewport" content="width=device-width, initial-scale=1"><meta name="color-scheme" content="light dark">
<style>
body { font: 16px/1.6 system-ui, sans-serif; max-width: 34rem; margin: 18vh auto; padding: 0 1.5rem }
a { display: inline-block; padding: .6rem 1.2rem; border-radius: 8px; background: #4f46e5; color: #fff;
    text-decoration: none }
pre { padding: 1rem; border-radius: 8px; background: #8882; white-space: pre-wrap }
</style>
<h1>Trizone is healthy</h1>
<p>This address serves DynamoDB's API. The console shows its tables, items and cluster.</p>
"""


def is_browser(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether the client is a browser, which lists text/html in its Accept header.

    Java's HttpURLConnection is excluded, because it does so by default, also in health checks.
    """
    return bool(_HTML.search(headers.get(b"accept", b""))) and not headers.get(b"user-agent", b"").startswith(b"Java")


def landing_page(headers: Mapping[bytes, bytes], console_url: str) -> bytes:
    """Return the page, with a link to the console or else the command that starts one."""
    if console_url:
        return f'{_PAGE}<a href="{html.escape(console_url)}" autofocus>Open the console</a>'.encode()
    host = html.escape(shlex.quote(headers.get(b"host", b"127.0.0.1:8000").decode("latin-1")))
    return (
        f"{_PAGE}<pre>trizone console {host}</pre><p>Or add <code>--console</code> to <code>trizone up</code>.".encode()
    )
