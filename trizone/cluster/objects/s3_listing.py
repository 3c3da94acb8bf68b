"""Lists a bucket with ListObjectsV2, and refuses a listing that is not complete.

obstore cannot do this. It takes any well-formed XML for a last page, even an error, and it fails on a malformed key
anywhere in the folder. Callers delete what a listing does not protect, and import only what it names.
"""

import asyncio
import ssl
from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import cached_property
from hashlib import sha256
from typing import Final, NamedTuple
from urllib.parse import quote, unquote_plus, urlencode
from xml.etree import ElementTree

from trizone.cluster.net.http_client import HttpAnswer, HttpClient, HttpError
from trizone.cluster.net.http_proxy import proxy_for
from trizone.cluster.net.trust import trusting
from trizone.cluster.objects.s3_errors import error_of_answer
from trizone.cluster.objects.s3_keys import S3Keys, is_switched_on
from trizone.cluster.objects.store import ObjectInfo, ObjectStoreError, StoreUnavailableError
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.security.signing import signed_headers
from trizone.cluster.settings import Settings

RETRY_PAUSES_S: Final = (0.1, 0.4)
_TIMEOUT_S: Final = 120.0
_NO_BODY: Final = sha256().hexdigest()


class ListingPage(NamedTuple):
    """The objects of one answer. `token` asks for the next page, and is empty on the last."""

    objects: list[ObjectInfo]
    token: str


class S3Listing:
    """Lists one bucket at `s3_endpoint`, through the proxy that the environment names."""

    def __init__(self, settings: Settings, bucket: str) -> None:
        self._endpoint, self._bucket = settings.s3_endpoint, bucket
        self._clock = SystemClock()  # obstore signs by the machine's clock too
        self._keys = S3Keys(settings, self._clock, self._client)
        self._pays = is_switched_on("AWS_REQUEST_PAYER", "requester")

    async def objects(self, prefix: str) -> AsyncGenerator[ObjectInfo]:
        """Yield the objects that the server lists for the prefix. Raises ObjectStoreError, also after some of them."""
        token, used_tokens = "", set()
        async with aclosing(self._client(self._endpoint)) as client:
            while token not in used_tokens:
                used_tokens.add(token)
                objects, token = await self._page_with_retries(client, prefix, token)
                for each in objects:
                    yield each
                if not token:
                    return
        raise StoreUnavailableError("The listing is incomplete: the server repeats a page")

    @cached_property
    def _trusted(self) -> ssl.SSLContext:
        return trusting()

    def _client(self, url: str) -> HttpClient:
        try:
            return HttpClient(url, self._trusted if url.startswith("https:") else None, proxy=proxy_for(url))
        except ValueError as error:
            raise ObjectStoreError(str(error)) from error

    async def _page_with_retries(self, client: HttpClient, prefix: str, token: str) -> ListingPage:
        for pause_s in RETRY_PAUSES_S:
            try:
                return await self._page(client, prefix, token)
            except StoreUnavailableError as error:
                if isinstance(error.__cause__, HttpError) and error.__cause__.past_limit:
                    raise
            await asyncio.sleep(pause_s)
        return await self._page(client, prefix, token)

    async def _page(self, client: HttpClient, prefix: str, token: str) -> ListingPage:
        # XML cannot hold every character of a key, so the server is asked to encode the keys.
        fields = {"continuation-token": token, "encoding-type": "url", "list-type": "2", "prefix": prefix}
        query = urlencode({name: value for name, value in fields.items() if value}, quote_via=quote)
        try:
            answer = await self._get(client, f"{client.prefix}/{quote(self._bucket)}?{query}")
        except HttpError as error:
            raise StoreUnavailableError(str(error)) from error
        if answer.status != 200:
            raise error_of_answer(answer.status, answer.body.decode(errors="replace"))
        return parse_page(answer.body)

    async def _get(self, client: HttpClient, path: str) -> HttpAnswer:
        key, headers = await self._keys.current(), {"host": client.authority}
        if key.access_key:
            headers["x-amz-content-sha256"] = _NO_BODY
            if self._pays:
                headers["x-amz-request-payer"] = "requester"
            headers = signed_headers(key, self._clock.signing_time(), "GET", path, headers, b"")
        if not all(value.isascii() and value.isprintable() for value in headers.values()):
            raise ObjectStoreError("The access key for S3 or its token has a character that no request can carry")
        return await client.request("GET", path, headers, b"", _TIMEOUT_S)


def parse_page(body: bytes) -> ListingPage:
    """Parse an answer with the status 200. Raises StoreUnavailableError unless it is a whole page of a listing."""
    try:
        return _page_in(ElementTree.fromstring(body))
    except (ElementTree.ParseError, LookupError, ValueError) as error:
        raise StoreUnavailableError(f"The listing is incomplete: {str(error)[:200]}") from error


def _page_in(root: ElementTree.Element) -> ListingPage:
    name = root.tag.rpartition("}")[2]
    if name == "Error" or root.find("{*}Error") is not None:
        raise ValueError(f"the server has sent the error {root.findtext('.//{*}Code', '')!r}")
    if name != "ListBucketResult":
        raise ValueError(f"the server has sent a document of the kind {name!r}")
    token = root.findtext("{*}NextContinuationToken", "")
    if not token and root.findtext("{*}IsTruncated", "false").strip().lower() != "false":
        raise ValueError("a page is truncated, but does not name the next one")
    is_encoded = root.findtext("{*}EncodingType") == "url"
    return ListingPage([_object_in(entry, is_encoded) for entry in root.iterfind("{*}Contents")], token)


def _object_in(entry: ElementTree.Element, is_encoded: bool) -> ObjectInfo:
    key, size, etag = (entry.findtext("{*}" + name, "") for name in ("Key", "Size", "ETag"))
    if not (key and size.strip().isdecimal()):
        raise ValueError("an entry lacks its key or size")
    return ObjectInfo(unquote_plus(key) if is_encoded else key, int(size), etag.strip('"'))
