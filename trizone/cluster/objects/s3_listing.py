"""ListObjectsV2 with a prefix that ends inside a segment, which obstore cannot send."""

from __future__ import annotations

import hmac
from contextlib import closing
from datetime import UTC, datetime
from hashlib import sha256
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Final, NamedTuple
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree

from trizone.cluster.objects.store import ObjectInfo
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.settings import Settings

_PAGE_BYTES_MAX: Final = 16 << 20
_NO_BODY: Final = sha256().hexdigest()


class S3Key(NamedTuple):
    """Credentials. Without an `id`, requests are not signed."""

    id: str
    secret: str
    token: str = ""


def list_page(settings: Settings, key: S3Key, bucket: str, prefix: str, token: str) -> tuple[list[ObjectInfo], str]:
    """The objects of one page, and the token of the next or "". Blocks. Raises OSError and ValueError."""
    url = urlsplit(settings.s3_endpoint)
    path = f"{url.path.rstrip('/')}/{quote(bucket)}"
    fields = ({"continuation-token": token} if token else {}) | {"list-type": "2", "prefix": prefix}
    query, headers = urlencode(fields, quote_via=quote), {"host": url.netloc}
    if key.id:
        stamp = datetime.fromtimestamp(SystemClock().wall(), UTC).strftime("%Y%m%dT%H%M%SZ")
        headers = _signed(key, settings.s3_region, stamp, f"GET\n{path}\n{query}", url.netloc)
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


def _signed(key: S3Key, region: str, stamp: str, request: str, host: str) -> dict[str, str]:
    """The headers of Signature Version 4. `request` has the method, the path and the sorted query, one a line."""
    headers = {"host": host, "x-amz-content-sha256": _NO_BODY, "x-amz-date": stamp}
    if key.token:
        headers["x-amz-security-token"] = key.token
    names, scope = ";".join(headers), f"{stamp[:8]}/{region}/s3/aws4_request"
    canonical = "\n".join([request, *(f"{name}:{value}" for name, value in headers.items()), "", names, _NO_BODY])
    digest = f"AWS4{key.secret}".encode()
    for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{sha256(canonical.encode()).hexdigest()}"):
        digest = hmac.digest(digest, part.encode(), "sha256")
    proof = f"Credential={key.id}/{scope}, SignedHeaders={names}, Signature={digest.hex()}"
    return headers | {"authorization": f"AWS4-HMAC-SHA256 {proof}"}
