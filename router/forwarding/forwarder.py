"""Sends clients' requests to one other region, and passes on its responses. It never retries."""

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.api.http.messages import NO_REPLY, HttpRequest, HttpResponse, Respond, may_be_retry
from trizone.cluster.net.http_client import HttpClient, HttpError
from trizone.cluster.requests.executor import REQUEST_TIMEOUT_MAX_S
from trizone.cluster.runtime.tasks import start
from trizone.cluster.security.https import TlsError, file_times
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import ApiError, in_doubt, internal, overloaded, unavailable, validation
from trizone.router.forwarding.endpoints import endpoint_of, trusted_by
from trizone.router.forwarding.envelope import PATH, ForwardingError, unwrap_response, wrap_request

TIMEOUT_S: Final = REQUEST_TIMEOUT_MAX_S + 3
"""Longer than a region takes to give up a request, and shorter than the read timeout of the AWS SDK for Java."""
CONNECTIONS_MAX: Final = 256
RESPONSE_BYTES_MAX: Final = 256 << 20
"""A batch returns up to 16 MB of items, which can be many times as large in JSON."""

type Refuse = Callable[[HttpRequest, Respond, ApiError], None]
"""Answers a request with an error, in the protocol of its API."""

_log = logging.getLogger(__name__)


class RegionForwarder:
    """The handler of the requests for `region`. `token` is the secret that the regions share."""

    def __init__(self, region: str, settings: RouterSettings, token: str, refuse: Refuse) -> None:
        self._region = region
        self._settings = settings
        self._token = token
        self._refuse = refuse
        self._endpoint = endpoint_of(region, settings)
        self._clients: list[HttpClient] = []  # the last is in use, and requests may still wait for the others
        self._client_inputs: object = None
        self._connections = asyncio.Semaphore(CONNECTIONS_MAX)
        self._tasks: dict[int, asyncio.Task[HttpResponse | Exception]] = {}  # by the `id` of the request
        self._is_failing = False

    def count_in_flight(self) -> int:
        """Return the number of requests that wait for the region."""
        return len(self._tasks)

    def handle(self, request: HttpRequest, respond: Respond) -> None:
        """Forward a request whose turn has come. `respond` is called exactly once."""
        if request.is_refused or request.is_abandoned:
            self._refuse(request, respond, overloaded(may_have_written=may_be_retry(request.headers)))
            return
        task = self._tasks[id(request)] = start(partial(self._forward, request))
        task.add_done_callback(partial(self._finish, request, respond))

    def abandon(self, request: HttpRequest) -> None:
        """Reset the request's connection, if it has one, so that the region sees that the client has gone."""
        if task := self._tasks.get(id(request)):
            task.cancel()

    async def close(self) -> None:
        """Give up the requests in flight, and close all connections."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)
        for client in self._clients:
            await client.aclose()

    def _finish(self, request: HttpRequest, respond: Respond, task: asyncio.Task[HttpResponse | Exception]) -> None:
        del self._tasks[id(request)]
        if task.cancelled():
            respond(NO_REPLY)
        elif isinstance(outcome := task.result(), ApiError):
            if not self._is_failing:  # SDKs retry for a long time before they show the error
                _log.warning("%s", outcome.message)
            self._is_failing = True
            self._refuse(request, respond, outcome)
        elif isinstance(outcome, Exception):
            _log.error("forwarding a request failed", exc_info=outcome)
            self._refuse(request, respond, internal())
        else:
            self._is_failing = False
            respond(outcome)

    async def _forward(self, request: HttpRequest) -> HttpResponse | ApiError:
        """Return the region's response, or the error that says why there is none."""
        subject = f"The request is signed for the region {self._region}"
        if not (url := self._endpoint.current_url()):
            if self._endpoint.folder:
                return unavailable(f"{subject}, which is not running. Start it, or sign for {self._settings.region}.")
            return validation(f"{subject}, whose endpoint is unknown. Send it there, or set region_endpoints.")
        enforces = self._settings.auth == "enforce"
        headers = wrap_request(request, self._region, self._endpoint.folder, self._token, enforces=enforces)
        body = request.body if request.sent is None else request.sent
        try:
            async with asyncio.timeout(TIMEOUT_S - request.waited), self._connections:
                answer = await self._client_for(url).request("PUT", PATH.decode(), headers, body, TIMEOUT_S)
            return unwrap_response(answer)
        except (ForwardingError, TlsError) as error:
            return unavailable(f"{subject}, but {str(error).rstrip('.')}.")
        except TimeoutError:
            return in_doubt(f"{subject}, which did not answer in {TIMEOUT_S:g} s")
        except HttpError as error:
            cause = f"{subject}, whose endpoint {error}."
            return in_doubt(cause) if error.was_sent else unavailable(cause)

    def _client_for(self, url: str) -> HttpClient:
        """Return the client, which is replaced when the URL or a certificate file changes. Raises TlsError."""
        settings, is_secure = self._settings, url.startswith("https:")
        inputs = (url, is_secure and file_times((settings.region_authorities, settings.https_certificate)))
        if inputs != self._client_inputs:  # the old one's idle connections expire
            self._clients.append(HttpClient(url, trusted_by(settings) if is_secure else None, RESPONSE_BYTES_MAX))
            self._client_inputs = inputs
        return self._clients[-1]
