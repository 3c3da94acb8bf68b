"""ListObjectsV2 with a prefix that ends inside a segment, which obstore cannot send.

The library obstore lists only whole folders, such as `data/` for the prefix `data/2024-`, and fails on any malformed
key in them. s3.py falls back on this hand-made request after two such listings have failed.
"""

from __future__ import annotations

from contextlib import closing
from hashlib import sha256
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Final
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree

from trizone.cluster.objects.store import ObjectInfo
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.security.signing import SigningKey, signed_headers
from trizone.cluster.settings import Settings

_PAGE_BYTES_MAX: Final = 16 << 20
_NO_BODY: Final = sha256().hexdigest()


def list_page(
    settings: Settings, key: SigningKey, bucket: str, prefix: str, token: str
) -> tuple[list[ObjectInfo], str]:
    """Return the objects of one page, and the token of the next or "". Blocks. Raises OSError and ValueError.

    Without an access key, the request is not signed.
    """
    url = urlsplit(settings.s3_endpoint)
    path = f"{url.path.rstrip('/')}/{quote(bucket)}"
    fields = ({"continuation-token": token} if token else {}) | {"list-type": "2", "prefix": prefix}
    query, headers = urlencode(fields, quote_via=quote), {"host": url.netloc}
    if key.access_key:
        headers["x-amz-content-sha256"] = _NO_BODY
        # obstore signs by the machine's clock, and the server has just accepted two of its listings.
        headers = signed_headers(key, SystemClock().signing_time(), "GET", f"{path}?{query}", headers, b"")
    try:
        with closing((HTTPSConnection if url.scheme == "https" else HTTPConnection)(url.netloc, timeout=120)) as server:
            server.request("GET", f"{path}?{query}", headers=headers)
            response = server.getresponse()
            body = response.read(_PAGE_BYTES_MAX)
        if response.status != 200:
            raise OSError(f"{response.status} {response.reason}: {body[:400].decode(errors='replace')}")
        page = ElementTree.fromstring(body)
    except (HTTPException, ElementTree.ParseError) as error:
        raise OSError(f"The listing is damaged: {error!r}") from error
    token = page.findtext("{*}NextContinuationToken", "")
    if page.tag.rpartition("}")[2] == "Error" or (page.findtext("{*}IsTruncated") == "true" and not token):
        raise OSError(f"The listing is incomplete: {body[:400].decode(errors='replace')}")
    return list(map(_object, page.iterfind("{*}Contents"))), token


def _object(entry: ElementTree.Element) -> ObjectInfo:
    key, size, etag = (entry.findtext("{*}" + name, "") for name in ("Key", "Size", "ETag"))
    return ObjectInfo(key, int(size), etag.strip('"'))
