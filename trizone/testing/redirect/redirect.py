"""Sends every DynamoDB and Streams request of botocore and aiobotocore to the test server.

The patches are on classes, so they also reach clients that already exist. A request's URL changes after it is signed
and before any mock sees it. The other patches only help it to arrive. They read these attributes, which this module
adds to botocore's prepared request:

- `trizone_seconds` is the read timeout. Its presence marks the request as redirected.
- `trizone_may_block` says whether moto's hook may send the request with blocking I/O.
- `trizone_is_withheld` marks a request for AWS from a test that is left to its mock. Sending it raises an error.

Two kinds of request keep their destination: those of a test that is "left to its mock" by the marker `trizone_off`, and
those for an "own cluster", a `trizone.Cluster` that a test has started itself.
"""

from __future__ import annotations

import atexit
import sys
from collections.abc import Callable, Iterator
from functools import partial
from io import BytesIO
from types import ModuleType
from typing import Any, Final, TypeAlias
from urllib.parse import quote, urlsplit
from weakref import WeakSet

from trizone.testing.redirect import ORIGIN_HEADER, SITE_HEADER, capacities
from trizone.testing.redirect.child import MOCKED_HEADER, ServerProcess, moto_account
from trizone.testing.redirect.connections import RawReply
from trizone.testing.redirect.definition_sites import definition_site
from trizone.testing.redirect.lifetimes import is_mocking
from trizone.testing.redirect.own_clusters import is_own_cluster
from trizone.testing.redirect.patches import Patches
from trizone.testing.redirect.workers import SERVICES, proxy_unless_for
from trizone.toolkit.local.aws_environment import IGNORES_ENDPOINTS

AWS_DOMAINS: Final = (".amazonaws.com", ".amazonaws.com.cn", ".api.aws")
MOTO_STUBBER: Final = "moto.core.botocore_stubber"
ENDPOINT_FROM_VARIABLE: Final = "ConfiguredEndpointProvider._get_endpoint_url_environment_service"
RUN_HAS_ENDED: Final = "This process has sent its DynamoDB calls to Trizone in a test run, which has ended."
LEFT_TO_NO_MOCK: Final = "This test is left to its mock, but no mock has answered this call, which would reach AWS."
_Method: TypeAlias = Callable[..., Any]


class Redirect:
    """The patches that redirect requests.

    `region` is that of the latest request. `hidden` has the suite's own values of the environment variables that the
    run has overwritten with the server's endpoint.
    """

    def __init__(self, server: ServerProcess, patches: Patches, warn: Callable[[str], None]) -> None:
        self.region = ""
        self.hidden: dict[str, str | None] = {}
        self.origin: Callable[[int], str] | None = None
        """Set by `pytest --trizone-check`: returns a header that names the line making the request. It takes the port
        of an own cluster, or 0. The server then relays the requests for own clusters, so that it sees them too."""
        self.is_off = False
        """Whether the running test is left to its mock."""
        self._server = server
        self._warn = warn
        self._endpoints: WeakSet[Any] = WeakSet()
        self._unpatched: tuple[object, ...] = ()
        patches.wrap("botocore.endpoint", "Endpoint.prepare_request", self._prepare, is_required=True)
        patches.wrap("botocore.httpsession", "URLLib3Session.send", self._send)
        patches.wrap("aiobotocore.httpsession", "AIOHTTPSession.send", _send_unless_withheld)
        patches.wrap("botocore.httpsession", "ProxyConfiguration.proxy_url_for", self._proxy_for)
        patches.wrap("botocore.configprovider", ENDPOINT_FROM_VARIABLE, self._hide)
        patches.wrap("botocore.args", "ClientArgsCreator._ignore_configured_endpoint_urls", self._ignores_endpoints)
        patches.wrap(MOTO_STUBBER, "BotocoreStubber.__call__", self._answer_as_moto)
        patches.after_import("aiobotocore.endpoint", self._remember_unpatched)

    def close(self) -> None:
        """Keep the clients that were redirected from reaching AWS later, and all clients once the process exits."""
        atexit.register(refuse_late_calls)  # the last handler that is registered runs first
        for endpoint in list(self._endpoints):
            endpoint.prepare_request = partial(_prepare_after_run, endpoint)

    def _prepare(self, original: _Method, endpoint: Any, request: Any) -> Any:
        """Prepare a request as botocore does, and point it at the server if it is to be redirected."""
        prepared = original(endpoint, request)
        if endpoint._endpoint_prefix not in SERVICES:
            return prepared
        if self.is_off and not prepared.url.startswith(f"{self._server.endpoint}/"):
            prepared.trizone_is_withheld = _is_for_aws(prepared)
            return prepared
        is_own = is_own_cluster(prepared.url)
        if self.origin is not None and (not is_own or prepared.url.startswith("http://127.0.0.1:")):
            own_port = urlsplit(prepared.url).port if is_own else None
            prepared.headers[ORIGIN_HEADER] = self.origin(own_port or 0)
            if is_own:
                return self._addressed(prepared, "", endpoint, request)
        if is_own:
            return prepared
        region = request.context.get("client_region") or _signed_region(prepared)
        self.region = region
        self._endpoints.add(endpoint)
        if is_mocking() or _is_for_aws(prepared):
            prepared.headers[MOCKED_HEADER] = b"1"  # a table that this creates is deleted when moto is reset
        target = repr(prepared.headers.get("X-Amz-Target"))
        is_create = ".CreateTable" in target
        if is_create or ".UpdateTable" in target:
            prepared.headers[SITE_HEADER] = definition_site()
        if is_create and (body := capacities.on_demand_if_null(prepared.body)):
            prepared.body = body
            prepared.headers["Content-Length"] = str(len(body))
            self._warn(capacities.WARNING)
        prefix = f"/key/{quote(moto_account())}"
        if region:
            prefix += f"/region/{quote(region)}"
        return self._addressed(prepared, prefix, endpoint, request)

    def _addressed(self, prepared: Any, prefix: str, endpoint: Any, request: Any) -> Any:
        """Point the request at the server."""
        prepared.url = f"{self._server.endpoint}{prefix}/"
        prepared.trizone_seconds = getattr(request.context.get("client_config"), "read_timeout", None)
        prepared.trizone_may_block = not type(endpoint).__module__.startswith("aiobotocore") or self._expects_moto()
        return prepared

    def _send(self, original: _Method, session: Any, request: Any) -> Any:
        if not self._is_redirected(request):
            return _send_unless_withheld(original, session, request)
        from botocore.awsrequest import AWSResponse

        status, headers, body = self._post(request)
        return AWSResponse(request.url, status, headers, _ReplyBody(body))

    def _answer_as_moto(self, original: _Method, stubber: Any, event_name: str, request: Any, **others: Any) -> Any:
        """Answer where moto would, with its classes: suites patch botocore to expect those, or to forbid sending."""
        if not self._is_redirected(request):
            return original(stubber, event_name, request, **others)
        if not (stubber.enabled and request.trizone_may_block):
            return None
        moto = sys.modules[MOTO_STUBBER]
        status, headers, body = self._post(request)
        return moto.AWSResponse(request.url, status, headers, moto.MockRawResponse(body))

    def _post(self, request: Any) -> RawReply:
        from botocore.exceptions import ConnectionClosedError, ReadTimeoutError

        path = request.url.removeprefix(self._server.endpoint)
        body = request.body or b""
        try:
            content = body.encode() if isinstance(body, str) else body
            return self._server.connections.post(path, request.headers, content, request.trizone_seconds)
        except TimeoutError as error:
            raise ReadTimeoutError(endpoint_url=request.url, error=error) from None
        except OSError as error:
            raise ConnectionClosedError(endpoint_url=request.url, error=error, request=request) from None

    def _is_redirected(self, request: Any) -> bool:
        return hasattr(request, "trizone_seconds") and request.url.startswith(f"{self._server.endpoint}/")

    def _proxy_for(self, original: _Method, configuration: Any, url: str) -> Any:
        return proxy_unless_for(self._server.endpoint, original, configuration, url)

    def _hide(self, original: _Method, provider: Any) -> Any:
        """Return the endpoint that a client would have without the run's variables, which are for child processes."""
        url = original(provider)
        return self.hidden.get(provider._get_service_env_var_name()) if url == self._server.endpoint else url

    def _ignores_endpoints(self, original: _Method, creator: Any, config: Any) -> Any:
        """Return whether a client ignores configured endpoints, by the suite's own value of that variable.

        Clients of other services must not start to use an endpoint that the suite has told them to ignore.
        """
        is_unset = getattr(config, "ignore_configured_endpoint_urls", None) is None
        return original(creator, config) or (is_unset and (self.hidden.get(IGNORES_ENDPOINTS) or "").lower() == "true")

    def _remember_unpatched(self, module: ModuleType) -> None:
        self._unpatched = _response_path(module)

    def _expects_moto(self) -> bool:
        """Return whether the suite has adapted aiobotocore to moto's responses, after which real ones may not work."""
        return _response_path(sys.modules["aiobotocore.endpoint"]) != self._unpatched


class _ReplyBody(BytesIO):
    def stream(self) -> Iterator[bytes]:
        yield self.read()


def _is_for_aws(request: Any) -> bool:
    return (urlsplit(request.url).hostname or "").endswith(AWS_DOMAINS)


def _send_unless_withheld(original: _Method, session: Any, request: Any) -> Any:
    if getattr(request, "trizone_is_withheld", False):
        raise RuntimeError(LEFT_TO_NO_MOCK)
    return original(session, request)


def refuse_late_calls() -> None:
    """Make all further DynamoDB calls fail, such as those of a suite's exit handlers."""
    Patches().wrap("botocore.endpoint", "Endpoint.prepare_request", _prepare_at_exit)


def _prepare_at_exit(original: _Method, endpoint: Any, request: Any) -> Any:
    prepared = original(endpoint, request)
    if endpoint._endpoint_prefix in SERVICES and not (
        is_own_cluster(prepared.url) or hasattr(prepared, "trizone_seconds")
    ):
        raise RuntimeError(RUN_HAS_ENDED)
    return prepared


def _response_path(module: ModuleType) -> tuple[object, ...]:
    """Return the functions of aiobotocore that suites patch to make it accept moto's responses."""
    return module.convert_to_response_dict, module.AioEndpoint._send, module.AioEndpoint._do_get_response


def _prepare_after_run(endpoint: Any, request: Any) -> Any:
    prepared = type(endpoint).prepare_request(endpoint, request)
    if not hasattr(prepared, "trizone_seconds"):  # a later run in this process would have redirected it
        raise RuntimeError(RUN_HAS_ENDED)
    return prepared


def _signed_region(request: Any) -> str:
    """Return the region in the signature, for libraries that build requests themselves, such as PynamoDB 5."""
    authorization = repr(request.headers.get("Authorization", ""))  # text or bytes, with ".../REGION/dynamodb/..."
    return authorization.rpartition("/dynamodb/")[0].rpartition("/")[2]
