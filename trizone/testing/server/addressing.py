"""Reads from a request its owner: the access key and region that select one of the test server's clusters. Pure."""

import re
from typing import Final, NamedTuple

_PREFIX: Final = re.compile(rb"(?:/key/([^/?]+))?(?:/region/([^/?]+))?")
_SCOPE: Final = re.compile(rb"Credential=([^,]{0,256})/[0-9]{8}/([^/,]*)/")


class Owner(NamedTuple):
    """An access key and a region. Either is empty if the request names none."""

    key: str
    region: str


def owner_of(target: bytes, authorization: bytes, *, signed_key_counts: bool) -> tuple[Owner, bytes]:
    """Return the request's owner, and its target (the URL's path) without the prefix /key/KEY/region/REGION.

    Each part of that prefix is optional, and overrides the signature in the `authorization` header. The signature's
    key is used only if `signed_key_counts`.
    """
    prefix = _PREFIX.match(target)
    scope = _SCOPE.search(authorization)
    assert prefix is not None  # the pattern also matches an empty prefix
    key = prefix[1] or (scope[1] if scope and signed_key_counts else b"")
    region = prefix[2] or (scope[2] if scope else b"")
    path = b"/" + target[prefix.end() :].removeprefix(b"/")
    return Owner(key.decode("latin-1"), region.decode("latin-1")), path
