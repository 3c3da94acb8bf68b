"""Keeps a router's slow and failed requests, and writes their log lines.

`RequestHandler` builds each such request's record with `timing_of` and `attempts_of`, and calls `RequestHistory.add`. A
*trail* is the executor's record of one request's attempts at storage nodes. *Held* time is time for which an operation
delayed its answer on purpose, so it does not count as slowness. A *shed* request was throttled, or refused for
overload.
"""

import logging
from collections.abc import Iterator
from functools import partial

from trizone.cluster.catalog.splits import shown_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.monitoring.kept_requests import SLOW_S, KeptKind, KeptRequests
from trizone.cluster.monitoring.log_lines import log_word
from trizone.cluster.monitoring.request_feed import NodeAttempts, RequestRecord, RequestTiming
from trizone.cluster.monitoring.slow_log import SlowLog
from trizone.cluster.requests.trails import CallTrail, CallTrails

_log = logging.getLogger("trizone.router.gateway")  # the whole pipeline logs under one name


class RequestHistory:
    """Keeps each request that fails or takes `slow_s`. It logs server errors, and requests that take `logged_s`.

    `trails` are those of the router's executor.
    """

    def __init__(self, trails: CallTrails, logged_s: float) -> None:
        self.trails = trails
        self.kept = KeptRequests()
        self.slow_s = min(SLOW_S, logged_s)
        self.logs = {"slow": SlowLog(_log), "failed": SlowLog(_log, warning="a request ended with a server error")}
        self._logged_s = logged_s

    def add(self, record: RequestRecord, now: float, *, is_shed: bool) -> None:
        """Keep a slow or failed request, and log it if that is due. `now` is the boottime."""
        assert record.timing is not None
        self.kept.add(_kind_of(record, is_shed=is_shed), record)
        if record.milliseconds - record.timing.held_ms >= self._logged_s * 1000:
            self.logs["slow"].add(now, partial(_log_fields, record))
        # An error of a request that met injected faults is expected, and gets no line.
        elif record.status >= 500 and not record.faults:
            self.logs["failed"].add(now, partial(_log_fields, record))


def _kind_of(record: RequestRecord, *, is_shed: bool) -> KeptKind:
    if is_shed:
        return "shed"
    if record.status >= 500:
        return "server error"
    return "slow" if record.is_slow else "client error"


def attempts_of(trail: CallTrail, topology: Topology) -> Iterator[NodeAttempts]:
    """Yield the trail's steps, with the names of their tables and nodes."""
    for step, (count, seconds) in trail.steps.items():
        table, node = topology.table(step.table), topology.node(step.node)
        yield NodeAttempts(
            table=shown_name(topology, table) if table else "",
            partition=step.partition,
            node=node.name if node else str(step.node or ""),
            outcome=step.outcome,
            count=count,
            milliseconds=_milliseconds(seconds),
        )


def timing_of(trail: CallTrail, seconds: float, queue_s: float, held_s: float) -> RequestTiming:
    """Divide the time of a request that took `seconds` after `queue_s` in the router's queues."""
    return RequestTiming(
        queue_ms=_milliseconds(queue_s),
        nodes_ms=_milliseconds(trail.waiting_s),
        node_work_ms=_milliseconds(trail.working_s),
        backoff_ms=_milliseconds(trail.call_s - trail.waiting_s),
        held_ms=_milliseconds(held_s),
        other_ms=_milliseconds(seconds - trail.call_s - held_s),
    )


def _milliseconds(seconds: float) -> float:
    return round(max(0.0, seconds) * 1000, 3)


def _log_fields(record: RequestRecord) -> dict[str, object]:
    """Return the fields of a request's log line. The error's message is left out, because it may quote a value."""
    timing = record.timing
    assert timing is not None
    after_queue_ms = record.milliseconds - timing.queue_ms
    fields: dict[str, object] = {
        "request_id": record.request_id,
        "operation": log_word(record.operation),
        "table": log_word(record.table),
        "status": record.status,
        "error": record.error,
        "seconds": round(after_queue_ms / 1000, 3),
        "replans": record.replans,
    }
    tried = dict.fromkeys(f"{each.node}:{each.outcome.replace(' ', '-')}" for each in record.nodes if each.node)
    texts = {
        "user": record.user,
        "partition": ",".join(dict.fromkeys(str(each.partition) for each in record.nodes)),
        "nodes": ",".join(tried),
    }
    times_ms = {
        "waited_seconds": timing.queue_ms,
        "attempts_seconds": timing.nodes_ms,
        "backoff_seconds": timing.backoff_ms,
        "node_seconds": timing.node_work_ms,
        # This is 0, and so left out, unless the nodes have reported their working time.
        "elsewhere_seconds": timing.node_work_ms and after_queue_ms - timing.node_work_ms,
    }
    fields |= {name: log_word(text) for name, text in texts.items() if text}
    return fields | {name: round(each / 1000, 3) for name, each in times_ms.items() if each}
