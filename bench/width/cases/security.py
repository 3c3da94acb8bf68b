"""Requests with TLS and authentication, and on encrypted tables."""

from functools import partial

from bench.width.cases import items, queries, transactions
from bench.width.clusters import Setup
from bench.width.shapes import key
from bench.width.trial import Case, Trial


def _get_on_new_connections(trial: Trial) -> None:
    """Pay for a handshake with each get, as a short-lived client does."""
    table = trial.cluster.shared_table([key(0) | trial.shapes.record()])

    def get(_: int) -> int:
        trial.cluster.call("GetItem", TableName=table, Key=key(0))
        return 1

    trial.repeat(get)


def _cases(prefix: str, setup: Setup) -> list[Case]:
    case = partial(Case, setup=setup)
    return [
        case(f"{prefix}-put", items.put, items.PLAIN_BYTES),
        case(f"{prefix}-get", items.get, items.PLAIN_BYTES, "get"),
        case(f"{prefix}-query", queries.query, 100, "get"),
        case(f"{prefix}-batch-write", items.batch_write, 2),
        case(f"{prefix}-transact-put", transactions.put, 2),
    ]


CASES = [
    *_cases("tls", Setup.DEPLOYED),
    Case("tls-connect", _get_on_new_connections, plain="get", setup=Setup.DEPLOYED),
    *_cases("encrypted", Setup.ENCRYPTED),
]
