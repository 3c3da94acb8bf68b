"""Lets imports, exports and bulk puts on the test server use the S3 buckets that a suite has mocked with moto.

The server's buckets are folders. They exist only during the call that starts a job: it copies the job's input there,
waits for the job, and then copies the job's output to moto.
"""

from __future__ import annotations

import shutil
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial, wraps
from pathlib import Path
from typing import Any, Final, NamedTuple, TypeAlias

from trizone.testing.redirect.child import ServerProcess
from trizone.testing.redirect.own_clusters import is_own_cluster
from trizone.testing.redirect.patches import Patches

_OPERATIONS: Final = ("ExportTableToPointInTime", "ImportTable", "StartBulkPutItems")
_Method: TypeAlias = Callable[..., Any]


class _MotoBucket(NamedTuple):
    """A bucket with the backend that has it. `prefix` selects the job's input, and is None for its output."""

    backend: Any
    name: str
    prefix: str | None


class MotoBuckets:
    """The patch that copies objects between moto and the server.

    It does nothing while `is_off()`, when the test is left to moto. `warn` gets a message for what cannot be copied.
    """

    def __init__(
        self, server: ServerProcess, patches: Patches, is_off: Callable[[], bool], warn: Callable[[str], None]
    ) -> None:
        self._server = server
        self._is_off = is_off
        self._warn = warn
        self._turn = threading.Lock()
        patches.wrap("botocore.client", "ClientCreator._create_api_method", self._create_method)

    def _create_method(self, original: _Method, creator: Any, name: str, operation: str, service_model: Any) -> Any:
        """Wrap only the clients' methods that start jobs, so that other calls have no further frames."""
        method = original(creator, name, operation, service_model)
        if operation not in _OPERATIONS or service_model.service_name != "dynamodb":
            return method

        @wraps(method)
        def call(client: Any, *arguments: Any, **request: Any) -> Any:
            start = partial(method, client, *arguments, **request)
            if not (buckets := self._buckets(client, request)):
                return start()
            if type(creator).__module__.startswith("aiobotocore"):
                return self._call_async(start, client.meta.region_name, buckets)
            with self._turn, self._shared(client.meta.region_name, buckets):
                return start()

        return call

    async def _call_async(self, start: _Method, region: str, buckets: list[_MotoBucket]) -> Any:
        import asyncio

        while not self._turn.acquire(blocking=False):  # noqa: ASYNC110 - threads and other loops share this lock
            await asyncio.sleep(0)
        try:
            with self._shared(region, buckets):
                return await start()
        finally:
            self._turn.release()

    def _buckets(self, client: Any, request: Mapping[str, Any]) -> list[_MotoBucket]:
        """Return those of moto's buckets that the request names, if it is for the run's server."""
        if self._is_off() or is_own_cluster(client.meta.endpoint_url):
            return []
        accounts = getattr(sys.modules.get("moto.s3.models"), "s3_backends", {})
        backends = [backend for account in accounts.values() for backend in account.values()]
        return [
            _MotoBucket(backend, name, prefix)
            for name, prefix in _named_buckets(request)
            for backend in backends
            if name in backend.buckets and _is_path(name)
        ]

    @contextmanager
    def _shared(self, region: str, buckets: list[_MotoBucket]) -> Iterator[None]:
        """Copy the input to the server before the block. After it, wait for the job and copy its output to moto."""
        folder = Path(self._server.call("buckets_folder", region=region))
        try:
            inputs = {path for bucket in buckets for path in self._copy_from_moto(bucket, folder / bucket.name)}
            yield
            if not self._server.call("wait_for_transfers", region=region):
                self._warn("an import or export with a bucket of moto took too long, and has lost its bucket.")
            for bucket in buckets:
                if bucket.prefix is None:
                    _copy_to_moto(bucket, folder / bucket.name, inputs)
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    def _copy_from_moto(self, bucket: _MotoBucket, folder: Path) -> Iterator[Path]:
        """Create the bucket's folder with the job's input, and yield those files."""
        folder.mkdir(parents=True, exist_ok=True)
        for key in list(bucket.backend.buckets[bucket.name].keys):
            is_input = bucket.prefix is not None and key.startswith(bucket.prefix) and not key.endswith("/")
            if not is_input:
                continue
            found = bucket.backend.get_object(bucket.name, key)
            if found is None:
                continue
            if _is_path(key) and _write(folder / key, found.value):
                yield folder / key
            else:
                self._warn(
                    f"the object {key[:200]} of moto's bucket was not imported, because no file can have its key."
                )


def _named_buckets(request: Mapping[str, Any]) -> Iterator[tuple[str, str | None]]:
    """Yield each bucket's name, with the prefix of the input or None. botocore has not checked the request yet."""
    source = request.get("InputS3Configuration") or request.get("S3BucketSource")
    if isinstance(source, dict):
        yield str(source.get("S3Bucket")), str(source.get("S3KeyPrefix", ""))
    output = request.get("OutputS3Configuration", request)
    if isinstance(output, dict):
        yield str(output.get("S3Bucket")), None


def _is_path(key: str) -> bool:
    """Return whether a key names a file inside the bucket's folder."""
    return {"", ".", ".."}.isdisjoint(key.split("/"))


def _write(file: Path, content: bytes) -> bool:
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)
    except (OSError, ValueError):
        return False
    return True


def _copy_to_moto(bucket: _MotoBucket, folder: Path, inputs: set[Path]) -> None:
    for file in sorted(folder.rglob("*")):
        if file.is_file() and file not in inputs:
            bucket.backend.put_object(bucket.name, file.relative_to(folder).as_posix(), file.read_bytes())
