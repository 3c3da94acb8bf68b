"""The manual's tables, each with a caption that gives its sizes. Pure."""

import statistics
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from bench.figures.record import Figures
from bench.figures.rounding import Better, cell, median_cell, ratios
from bench.figures.sizes import Size
from bench.harness.modes import MANY_PARTITIONS
from bench.harness.results import markdown_table
from bench.steady.loads import PARTITION_RATES, RATES, Load

OURS, OURS_DEPLOYED = "trizone", "trizone deployed"
MODES = ("default", "deployed")
GET, PUT = "get strong", "put 1 KB"
SINGLE_CLIENT = {
    "get strong, 1 connection": "consistent get, one client",
    "put 1 KB, 1 connection": "put, one client",
    "put, two indexes, 1 connection": "put with two indexes, one client",
}
REQUESTS = {
    GET: "consistent get",
    "get eventual": "eventually consistent get",
    "get projected": "get with projection and capacity",
    "batch get 1": "batch get of one key",
    "batch get 20": "batch get of 20 keys",
    "batch get 100": "batch get of 100 keys",
    "query of 20": "query of 20 small items",
    "nested: scan, range filter": "filtered scan of nested items",
    PUT: "put",
    "update ADD": "update of a counter",
    "put, two indexes": "put with two indexes",
    "batch of 25": "batch of 25 puts",
    "transact 2": "transaction of two puts",
}
JOBS = {name: name for name in ("import", "backup", "restore", "export", "split")} | {"index": "new index"}
ACTIVITIES = {"calm": "nothing", **JOBS, "load": "batch writes to another table", "batch-3mb": "batches of 3 MB"}
STEADY_LOADS = {"small": (PARTITION_RATES,), "large": RATES}
"""By store."""
STEADY_FIGURES = ("get p50, ms", "get p99, ms", "put p50, ms", "put p99, ms", "cores")
COLD_LOADS = {"gets": "gets", "queries": "queries of 20 items", "puts": "puts"}


class Column(NamedTuple):
    """A figure's name in the results, its title, and its direction."""

    name: str
    title: str
    better: Better = Better.LOWER


class Table(NamedTuple):
    """A sentence, and the Markdown below it."""

    caption: str
    markdown: str


def steady_row(mode: str, store: str, load: Load) -> str:
    """Return the name of a steady load's rows, to which each adds its server."""
    return f"{mode}, {store}, {load.gets:,g} + {load.puts:,g}"


def steady(figures: Figures, size: Size) -> Table:
    """Return the latency and cores of each server under each steady load."""
    cases = [steady_row(mode, store, load) for mode in MODES for store, loads in STEADY_LOADS.items() for load in loads]
    rows = {
        f"{case}: {server}": cells for case in cases for server, cells in _steady_cells(figures, case, cell).items()
    }
    caption = f"Each load runs for {size.headline_s:g} s."
    return Table(caption, markdown_table("mode, store, gets + puts a second: server", STEADY_FIGURES, rows))


def steady_headline(figures: Figures, size: Size) -> Table:
    """Return the README's medians, for a large store at DynamoDB's rates."""
    rows = {
        f"{server}, {mode}": cells
        for mode in MODES
        for server, cells in _steady_cells(figures, steady_row(mode, "large", PARTITION_RATES), median_cell).items()
    }
    rounds = "from one round" if size.rounds == 1 else f"as medians of {size.rounds} rounds"
    caption = (
        f"One large partition under {PARTITION_RATES.gets:,g} consistent gets and {PARTITION_RATES.puts:,g} puts a"
        f" second, which arrive at random times, {rounds} of {size.headline_s:g} s:"
    )
    return Table(caption, markdown_table("server", STEADY_FIGURES, rows))


def _steady_cells(figures: Figures, case: str, show: Callable[[Sequence[float], Better], str]) -> dict[str, list[str]]:
    """Return each server's cells. Rounding against Trizone makes etcd's costs lower."""
    cells = {}
    for row, found in figures.rounds.items():
        own_case, _, server = row.partition(": ")
        if own_case == case:
            title, better = ("Trizone", Better.LOWER) if server == OURS else (server, Better.HIGHER)
            cells[title] = [show(found[name], better) for name in STEADY_FIGURES]
    return cells


def requests(figures: Figures, size: Size) -> Table:
    """Return the rate and CPU of each request, in both modes."""
    columns = [Column(f"{mode} rate", f"{mode}, a second", Better.HIGHER) for mode in MODES]
    columns += [Column(f"{mode} cpu_us", f"{mode}, CPU µs") for mode in MODES]
    caption = f"Each load runs for {size.rate_s:g} s on {size.connections} connections, and scans on at most four."
    return Table(caption, _grid(figures, "request", REQUESTS, columns))


def partitions(figures: Figures, size: Size) -> Table:
    """Return the rate and CPU of requests to a deployed table of many partitions."""
    columns = [Column("deployed rate", "a second", Better.HIGHER), Column("deployed cpu_us", "CPU µs")]
    caption = (
        f"Deployed, on a table of {MANY_PARTITIONS} partitions, for {size.rate_s:g} s"
        f" on {size.connections} connections:"
    )
    return Table(caption, _grid(figures, "request", REQUESTS, columns))


def single_client(figures: Figures, _size: Size) -> Table:
    """Return the latency that one client sees."""
    columns = [Column(f"{mode} {name}_ms", f"{mode}, {name} ms") for mode in MODES for name in ("p50", "p99")]
    caption = "A client that sends one request after another sees this latency:"
    return Table(caption, _grid(figures, "request", SINGLE_CLIENT, columns))


def comparison(figures: Figures, size: Size) -> Table:
    """Return our rates as multiples of the other servers'."""
    pairs = _pairs(figures)
    rows = {
        title: [cell(ratios(found[ours], found[other]), Better.HIGHER) for ours, other in pairs.values()]
        for row, title in (REQUESTS | SINGLE_CLIENT).items()
        if (found := figures.rounds.get(row))
    }
    caption = f"Trizone's requests a second, as multiples of theirs, in loads of {size.headline_s:g} s:"
    return Table(caption, markdown_table("request", pairs, rows))


def headline_rows(figures: Figures) -> dict[str, list[str]]:
    """Return the README's cells for each other server: gets, puts, and the request with our worst median."""
    rows = {}
    for title, (ours, other) in _pairs(figures).items():
        found = {row: ratios(rates[ours], rates[other]) for row, rates in figures.rounds.items()}
        medians = {row: statistics.median(each) for row, each in found.items() if each}
        worst = min(medians, key=medians.__getitem__)
        get, put, lowest = (cell(found[row], Better.HIGHER) for row in (GET, PUT, worst))
        rows[title] = [get, put, f"{lowest}: {(REQUESTS | SINGLE_CLIENT)[worst]}"]
    return rows


def background(figures: Figures, size: Size) -> Table:
    """Return the small requests' latency beside each activity, and that activity's speed."""
    columns = [Column("get_p99_ms", "get p99, ms"), Column("put_p99_ms", "put p99, ms")]
    columns.append(Column("mb_per_second", "its MB/s", Better.HIGHER))
    caption = (
        f"Clients send {size.arrivals_per_second} small requests a second. The jobs work on a table of"
        f" {size.job_megabytes:g} MB, and the other activities last {size.activity_s:g} s."
    )
    return Table(caption, _grid(figures, "beside", ACTIVITIES, columns))


def jobs(figures: Figures, size: Size) -> Table:
    """Return the jobs' speed without clients."""
    columns = [Column("mb_per_second", "MB/s", Better.HIGHER), Column("cpu_s_per_gb", "CPU s for a GB, all processes")]
    caption = f"Without clients, on a table of {size.job_megabytes:g} MB that is in memory:"
    return Table(caption, _grid(figures, "job", JOBS, columns))


def failover(figures: Figures, size: Size) -> Table:
    """Return what a leader's death costs clients, and the recovery and idle cost of many tables."""
    clients = [Column("put_s", "slowest put after the kill, s"), Column("get_s", "slowest consistent get, s")]
    tables = [
        Column("death_s", "many tables: all partitions serve again after the kill, s"),
        Column("restart_s", "many tables: restart of the cluster, s"),
        Column("idle_cores", "many tables: cores at rest, all processes"),
        Column("memory_mib", "many tables: memory at rest, all processes, MiB"),
    ]
    rows = _listed(figures, "clients", clients) | _listed(figures, "tables", tables)
    caption = f"The first two rows have two tables. The others have {size.tables:,}, all led by the killed node."
    return Table(caption, markdown_table("figure", ["result"], rows))


def data(figures: Figures, size: Size) -> Table:
    """Return the figures of a loaded cluster."""
    columns = [
        Column("items_per_second", "load, items a second", Better.HIGHER),
        Column("device", "device writes for each byte put, at most"),
        Column("disk_mb", "disk at rest, MB"),
        Column("heap_mb", "heap at rest, MB"),
        Column("peak_heap_mb", "heap at its peak, MB"),
        Column("restart", "restart of the cluster, s"),
        Column("rebuild", "rebuild of a node while idle, s"),
        Column("split", "split of a third of the items, s"),
    ]
    caption = f"With {1e3 * size.data_gigabytes:,g} MB of items, which fit in memory:"
    return Table(caption, markdown_table("figure", ["result"], _listed(figures, "items", columns)))


def cold(figures: Figures, size: Size) -> Table:
    """Return the figures of a table that is larger than memory."""
    columns = [
        Column("requests_per_second", "requests a second", Better.HIGHER),
        Column("reads_per_item", "reads for each item"),
        Column("writes_per_item", "writes for each item"),
        Column("small_get_p99_ms", "p99 of a small table beside it, ms"),
    ]
    caption = f"The table has {size.cold_items:,} items of 1 KB, and each load runs for {size.cold_load_s:g} s."
    return Table(caption, _grid(figures, "load", COLD_LOADS, columns))


def _pairs(figures: Figures) -> dict[str, tuple[str, str]]:
    """Return each of our modes with each other server, in the same mode if it has that, by the comparison's title."""
    servers = figures.rounds[GET]
    others = [name for name in servers if name != OURS and not name.endswith(" deployed")]
    pairs = {other: (OURS, other) for other in others}
    for other in others if OURS_DEPLOYED in servers else ():
        if (deployed := f"{other} deployed") in servers:
            pairs[f"{other}, both deployed"] = (OURS_DEPLOYED, deployed)
        else:
            pairs[f"{other}, Trizone deployed"] = (OURS_DEPLOYED, other)
    return pairs


def _grid(figures: Figures, corner: str, titles: Mapping[str, str], columns: list[Column]) -> str:
    rows = {
        title: [cell(found.get(column.name, ()), column.better) for column in columns]
        for row, title in titles.items()
        if (found := figures.rounds.get(row))
    }
    return markdown_table(corner, [column.title for column in columns], rows)


def _listed(figures: Figures, row: str, columns: list[Column]) -> dict[str, list[str]]:
    return {column.title: [cell(figures.rounds[row].get(column.name, ()), column.better)] for column in columns}
