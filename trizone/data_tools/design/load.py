"""Load-tests a design on a temporary cluster, to find the access patterns that DynamoDB would throttle.

The patterns' rates and DynamoDB's limits are divided by the same *divisor*, so that this machine can keep up. If it
cannot, the attempt is repeated with a larger one. A *run* is one execution of a pattern, with all its requests.
"""

import heapq
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from functools import partial
from itertools import count, cycle
from math import ceil
from threading import Semaphore
from typing import Final, NamedTuple

from msgspec.structs import replace

from trizone.data_tools.design.api_requests import write_request
from trizone.data_tools.design.cluster_runs import ClusterPages, client_of, create_tables
from trizone.data_tools.design.model import AccessPattern, Action, DesignError
from trizone.data_tools.design.prediction import Prediction
from trizone.data_tools.design.reads import bound, candidates, follow, plan_on
from trizone.data_tools.design.report import DesignReport, LoadResult, PatternLoad
from trizone.data_tools.design.usage import PARTITIONS, PatternUse
from trizone.data_tools.design.writes import ItemWrite, changes_of
from trizone.dynamo.errors import ApiError
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Table, Throughput
from trizone.dynamo.throttling import PROVISIONED_EXCEEDED, THROTTLING
from trizone.dynamo.throughput_limits import ThrottlingPolicy
from trizone.in_process import Cluster
from trizone.toolkit.client.router_client import RouterClient

_THROTTLED_ACTIONS: Final = {"ThrottlingError", "ProvisionedThroughputExceeded"}
"""The codes of throttled actions in a cancelled transaction."""
DIVISORS: Final = (1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000)
"""The divisors to try. Each divides the limits of a partition without a remainder."""
REQUESTS_PER_SECOND: Final = 200
UNITS_PER_SECOND: Final = 2_000
"""What a first attempt asks of this machine at most."""
PARTITIONS_MAX: Final = 64
CLIENTS: Final = 16
READS_PLANNED: Final = 300
LAG_S_MAX: Final = 0.1
"""A longer delay is not made up for: the burst would be throttled."""
LOST_SHARE_MAX: Final = 0.05
"""An attempt that loses more of its time is repeated on a smaller scale."""
THROTTLED_SHARE_MAX: Final = 0.01
_REVERSE: Final[dict[Action, Action]] = {"put": "delete", "delete": "put", "update": "update"}
type _Run = Callable[[RouterClient], object]


class _Stream(NamedTuple):
    """A pattern's runs. `per_second` is higher than the pattern's if a run reads less than in production."""

    use: PatternUse
    per_second: float
    runs: Iterator[_Run]


def run_load(prediction: Prediction, report: DesignReport, seconds: int) -> DesignReport:
    """Run the test and add its result to the report, where throttled patterns fail. Raises DesignError and ApiError."""
    pairs = zip(prediction.sample.design.patterns, report.patterns, strict=True)
    streams = [_stream(prediction, pattern, use) for pattern, use in pairs if use.per_second and not use.failure]
    requests = sum(each.per_second * each.use.requests for each in streams)
    needs: dict[tuple[str, str], float] = defaultdict(float)  # by table and index: how many partitions the load fills
    units = 0.0
    limits = ThrottlingPolicy()
    for stream in streams:
        use = stream.use
        for of_run, limit in (
            (use.read_units, limits.partition_read_units),
            (use.write_units, limits.partition_write_units),
        ):
            for target, amount in of_run.items():
                units += use.per_second * amount
                needs[use.table, target] += use.per_second * amount / limit
    least = max(requests / REQUESTS_PER_SECOND, units / UNITS_PER_SECOND)  # the smallest divisor that may work
    partitions = max([PARTITIONS, *(ceil(2 * each) for each in needs.values())])
    while True:
        if least > DIVISORS[-1] or partitions > PARTITIONS_MAX:
            raise DesignError("These rates are too high for --load on this machine; lower them, or check without it.")
        divisor = next(each for each in DIVISORS if each >= least)
        outcomes = _attempt(prediction, streams, divisor, partitions, seconds)
        if outcomes is not None:
            return _with_result(report, LoadResult(seconds, divisor, partitions, outcomes))
        least = divisor + 1


def _with_result(report: DesignReport, result: LoadResult) -> DesignReport:
    patterns = {each.name: each for each in report.patterns}
    for each in result.patterns:
        if each.throttled > THROTTLED_SHARE_MAX * each.runs:
            failure = f"Under load, {each.throttled / each.runs:.0%} of its runs are throttled."
            remedy = "See the warnings on hot partitions and capacity."
            patterns[each.name] = patterns[each.name].failed(failure, remedy)
    return replace(report, patterns=list(patterns.values()), load_test=result)


def _stream(prediction: Prediction, pattern: AccessPattern, use: PatternUse) -> _Stream:
    """Return an endless stream of the pattern's runs."""
    if pattern.action != "read":
        return _Stream(use, use.per_second, _writes(prediction, pattern))
    sample = prediction.sample
    reads = prediction.reads[pattern.name]
    plans = [read.plan for read in reads]
    if pattern.given:
        # The caller supplies these attributes. Take their values from many sample items, to spread the load over keys.
        among = candidates(sample, pattern)
        plans = [plan_on(sample, pattern, use.index, bound(pattern, each, among)) for each in among[:READS_PLANNED]]
    in_sample = prediction.sample_units[pattern.name]
    runs = [partial(lambda plan, client: follow(plan, ClusterPages(client, sample)), plan) for plan in plans]
    return _Stream(use, use.per_second * sum(use.read_units.values()) / in_sample, cycle(runs))


def _writes(prediction: Prediction, pattern: AccessPattern) -> Iterator[_Run]:
    """Yield the runs of a write pattern without end.

    Puts add new items if they can. Otherwise every second turn undoes the one before, at the same cost.
    """
    sample = prediction.sample
    entity = pattern.entities[0]
    first = entity.count + 1
    has_new_items = pattern.action == "put" and sample.is_generated(entity)
    reverse = replace(pattern, action=_REVERSE[pattern.action])
    for turn in count():
        changes = changes_of(sample, pattern, first, turn)
        first += len(changes)
        written = pattern
        if turn % 2 and not has_new_items:
            written = reverse
            changes = [ItemWrite(after, before) for before, after in changes]
        for change in changes:
            operation, request = write_request(written, sample.design.tables[pattern.table], change)
            yield partial(RouterClient.send, operation=operation, request=request)


def _attempt(
    prediction: Prediction, streams: list[_Stream], divisor: int, partitions: int, seconds: int
) -> list[PatternLoad] | None:
    """Run the test on a new cluster, and return each pattern's outcome, or None if the machine is too slow.

    The tables are warm, and have no burst capacity saved.
    """
    limits = ThrottlingPolicy()
    settings: dict[str, float] = {"partitions_per_table": partitions, "splits_at_once": 0, "burst_seconds": 1}
    for direction in ("read", "write"):
        quota = getattr(limits, f"account_{direction}_units") // divisor
        settings[f"partition_{direction}_units"] = getattr(limits, f"partition_{direction}_units") // divisor
        settings[f"account_{direction}_units"] = settings[f"on_demand_{direction}_units"] = quota
    tables = [_scaled(table, divisor) for table in prediction.sample.design.tables.values()]
    with Cluster(settings=settings) as cluster:
        with closing(client_of(cluster.endpoint)) as client:
            create_tables(client, prediction.sample, tables)
        for table in tables:
            cluster.set_throttling(table.name, "on")
        with closing(client_of(cluster.endpoint, interactive=True)) as client:
            return _send(client, streams, divisor, seconds)


def _scaled(table: Table, divisor: int) -> Table:
    def units(throughput: Throughput) -> Throughput:
        return Throughput(ceil(throughput.read / divisor), ceil(throughput.write / divisor))

    indexes = tuple(replace(index, throughput=units(index.throughput)) for index in table.global_indexes)
    return replace(table, throughput=units(table.throughput), global_indexes=indexes)


def _send(client: RouterClient, streams: list[_Stream], divisor: int, seconds: int) -> list[PatternLoad] | None:
    """Send each stream's runs at even intervals. Return the outcomes, or None if the sending falls behind."""

    def schedule(number: int) -> Iterator[tuple[float, int, _Run]]:
        """Return each run of a stream as (its due time in seconds, the stream's number, the run)."""
        stream = streams[number]
        runs = round(seconds * stream.per_second / divisor)
        return (((run + 0.5) * seconds / runs, number, next(stream.runs)) for run in range(runs))

    planned = list(heapq.merge(*map(schedule, range(len(streams))), key=lambda each: each[0]))
    sent: list[list[Future[str]]] = [[] for _ in streams]
    free = Semaphore(CLIENTS)
    start = time.monotonic()
    lost_s = 0.0
    with ThreadPoolExecutor(CLIENTS) as clients:
        for due_s, number, run in planned:
            free.acquire()
            lag_s = time.monotonic() - start - lost_s - due_s
            lost_s += max(0.0, lag_s - LAG_S_MAX)
            if lost_s > seconds * LOST_SHARE_MAX:
                return None
            time.sleep(max(0.0, -lag_s))
            future = clients.submit(_cause, run, client)
            sent[number].append(future)
            future.add_done_callback(lambda _: free.release())
    causes = [Counter(future.result() for future in futures) for futures in sent]
    return [
        PatternLoad(
            stream.use.name, runs=each.total(), throttled=each.total() - each[""], causes=sorted(each.keys() - {""})
        )
        for stream, each in zip(streams, causes, strict=True)
    ]


def _cause(run: _Run, client: RouterClient) -> str:
    """Execute the run, and return whose limit throttled it, or "". Transaction conflicts do not count."""
    try:
        run(client)
    except ApiError as error:
        codes = {each["Code"] for each in error.details}
        if error.type in (THROTTLING, PROVISIONED_EXCEEDED) or codes & _THROTTLED_ACTIONS:
            owner = "an index" if error.reason is Reason.INDEX_THROTTLED else "the table"
            return "the account's quota" if error.reason is Reason.ACCOUNT_THROTTLED else owner
        if not error.type.startswith("Transaction"):
            raise
    return ""
