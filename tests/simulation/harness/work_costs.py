"""Charges virtual time for work and for bytes, so that a process can be too slow and not only stopped.

The prices are roughly those of real processes on one core. `factor` multiplies them: on a slower machine fewer
requests make an overload, and a run stays short.
"""

# ruff: noqa: ARG001, ARG005

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import wraps
from unittest.mock import patch

from tests.simulation.harness.network import SimulatedStream
from trizone.api.http.connection import HttpConnection
from trizone.cluster.requests import lane
from trizone.dynamo import codec
from trizone.router.gateway import Gateway
from trizone.storagenode.state.partition import PartitionMachine

MEGABYTE = 1e6


def _request(gateway, received, respond, result):
    return 40e-6 + (0 if received.is_refused else len(received.body) / (200 * MEGABYTE))


PRICES = (
    # Where, and the seconds by the call's arguments and result.
    (HttpConnection, "data_received", lambda _, data, result: 10e-6 + len(data) / (1_000 * MEGABYTE)),
    (Gateway, "handle", _request),
    (lane, "message_of", lambda *_, result: 10e-6 + len(result.data) / (500 * MEGABYTE)),
    (SimulatedStream, "_send", lambda _, message, result: 20e-6 + len(message) / (1_000 * MEGABYTE)),
    (PartitionMachine, "decide", lambda *_, result: 20e-6 + len(getattr(result, "payload", b"")) / (300 * MEGABYTE)),
    (PartitionMachine, "apply", lambda _, entries, result: sum(_applying(each.payload) for each in entries)),
    (codec, "opened", lambda _, stored, result: 6e-6 + len(stored) / (1_000 * MEGABYTE)),
    (codec, "open_page", lambda *_, result: sum(6e-6 + len(body) / (1_000 * MEGABYTE) for body in result[1])),
)


def _applying(payload: bytes) -> float:
    return 10e-6 + len(payload) / (300 * MEGABYTE)


def _charging(original, price, factor):
    @wraps(original)
    def charged(*arguments):
        result = original(*arguments)
        if (loop := asyncio._get_running_loop()) is not None:
            loop.work(factor * price(*arguments, result=result))
        return result

    return charged


@contextmanager
def charged_work(factor: float) -> Iterator[None]:
    """Within this, the product's work takes virtual time. With a factor of 0 it takes none."""
    with ExitStack() as stack:
        for owner, name, price in PRICES if factor else ():
            stack.enter_context(patch.object(owner, name, _charging(getattr(owner, name), price, factor)))
        yield
