"""Reads from a request whose tables it is for. Pure."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

_PREFIX: Final = re.compile(rb"(?:/key/([^/?]+))?(?:/region/([^/?]+))?")
_SCOPE: Final = re.compile(rb"Credential=([^,]{0,256})/[0-9]{8}/([^/,]*)/")


class Owner(NamedTuple):
    """An access key and a region. Either is empty if the request names none."""

    key: str
    region: str


def owner_of(target: bytes, authorization: bytes, *, signed_key_counts: bool) -> tuple[Owner, bytes]:
    """The owner, and the target without the prefix /key/KEY/region/REGION, whose parts override the signature."""
    prefix, scope = _PREFIX.match(target), _SCOPE.search(authorization)
    assert prefix is not None
    key = prefix[1] or (scope[1] if scope and signed_key_counts else b"")
    region = prefix[2] or (scope[2] if scope else b"")
    return Owner(key.decode("latin-1"), region.decode("latin-1")), b"/" + target[prefix.end() :].removeprefix(b"/")
