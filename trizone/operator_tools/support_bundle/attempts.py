"""Asks a source that may fail or hang, and turns each failure into a sentence for a support bundle's summary."""

import asyncio
import http.client
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import NamedTuple

from trizone.cluster.net.transport import TransportError
from trizone.errors import AccessError, ClientError
from trizone.toolkit.client.router_client import ADVICE


class NoAnswer(NamedTuple):
    """Why a source gave nothing."""

    reason: str


async def attempt[Answer](work: Awaitable[Answer], timeout_s: float) -> Answer | NoAnswer:
    """Return the result of `work`, or why there is none after `timeout_s`."""
    try:
        async with asyncio.timeout(timeout_s):
            return await work
    except TimeoutError:
        return NoAnswer(f"It did not answer within {timeout_s:g} s.")
    except AccessError:  # the router's own text may quote the request's credentials
        return NoAnswer(f"The router refused the credentials. {ADVICE}")
    except (ClientError, TransportError) as error:
        return NoAnswer(str(error).rstrip(".") + ".")
    except OSError as error:
        return NoAnswer(f"{error.strerror or type(error).__name__}.")
    except http.client.HTTPException:
        return NoAnswer("Its answer is not valid HTTP.")
    except Exception as error:  # a sick process may send anything, and the error's text may quote it
        return NoAnswer(f"Its answer cannot be read ({type(error).__name__}).")


async def in_thread[Answer](work: Callable[[], Answer]) -> Answer:
    """Run blocking work. Unlike that of `asyncio.to_thread`, a thread that hangs does not keep the program alive."""
    result: Future[Answer] = Future()
    result.set_running_or_notify_cancel()  # so that a timeout cannot cancel it, and a late result can still be set

    def run() -> None:
        try:
            result.set_result(work())
        except Exception as error:
            result.set_exception(error)

    threading.Thread(target=run, name="support-bundle", daemon=True).start()
    return await asyncio.wrap_future(result)
