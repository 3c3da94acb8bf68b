"""The overview's tiles: whether clients are served, what is down, and what is healing.

A dead process exports nothing, so each query says what the absence of its series means: zero, or unknown.
"""

from tools.dashboards.model import BLUE, GREEN, ORANGE, RED, Stat, by_region, located, or_unknown

_TO_NODES = "/d/trizone-node?${__url_time_range}&var-region=${__field.labels.region:percentencode}"
_TO_PARTITIONS = "/d/trizone-partition?${__url_time_range}"
_TO_CONTROL = "/d/trizone-control?${__url_time_range}"

_REGIONS = "region:trizone:info"
_NODES = "node:trizone:up"
_PARTITIONS = "region:trizone_partitions:last1d"
_LEADERLESS = "region:trizone_partitions_leaderless:count"
_ANSWERS = "status:trizone_requests:irate"
_ERRORS = _ANSWERS + '{status=~"5.."}'
_STALLED = "region:trizone_stalled:info"
_NO_ROUTER = f"{_REGIONS} unless region:trizone_routers:count"
_NO_NODE = f"sum by (region) ({_NODES}) == 0"
_IMPAIRED = located("trizone_storagenode_impaired")

DOWN = f"group by (region, name) ({_NODES} == 0 or instance:trizone:down)"
FAULTS = f"group by (region, kind, target) {located('trizone_autoadmin_fault_injected')}"
AVAILABILITY = (
    f"0 * ({_NO_ROUTER} or {_NO_NODE} or {_STALLED})"
    f" or (1 - {_LEADERLESS} / clamp_min({_PARTITIONS}, 1))"
    f" * (1 - sum by (region) ({_ERRORS}) / sum by (region) ({_ANSWERS}) or {_REGIONS})"
)


def after_first_scrapes(expression: str) -> str:
    """Leave out the start of Prometheus, when processes seem down because it has not scraped them yet."""
    return f"({expression}) and on () {_REGIONS} offset 5s"


def _verdict(title: str, description: str, link: str, *cases: tuple[str, str, str]) -> Stat:
    """A tile that shows, for each region, the first (text, colour, condition) whose condition has a result."""
    texts, colors, conditions = zip(*cases, strict=True)
    expression = " or ".join(f"{number} * group by (region) ({each})" for number, each in enumerate(conditions))
    return Stat(
        title,
        description,
        or_unknown(expression),
        width=6,
        link=link,
        colors=dict(enumerate(colors)),
        texts=dict(enumerate(texts)),
    )


def _as_label(label: str, text: str, by: str, expression: str) -> str:
    """A factor of 1 that adds a label, in whose `text` $1 is the value of `expression`."""
    counted = f'count_values by ({by}) ("{label}", {expression})'
    return f'on ({by}) group_left ({label}) label_replace({counted}, "{label}", "{text}", "{label}", "(.*)")'


SERVED = (
    _verdict(
        "Clients are served",
        "Judged by routers, leaders and the latest answers. Stalled: calls are retried, and nothing is answered.",
        "/d/trizone-table?${__url_time_range}",
        ("no router", RED, _NO_ROUTER),
        ("no leaders", RED, f"{_NO_NODE} or ({_LEADERLESS} > 0) == {_PARTITIONS}"),
        ("stalled", RED, _STALLED),
        ("partly", RED, f"{_LEADERLESS} > 0"),
        ("with errors", ORANGE, _ERRORS),
        ("yes", GREEN, f"{_LEADERLESS} and on (region) {_ANSWERS}"),
        ("ready, idle", GREEN, _LEADERLESS),
    ),
    Stat(
        "Availability",
        "Now: the share of partitions with a leader, times the share of answers that are no server's errors.",
        or_unknown(AVAILABILITY),
        unit="percentunit",
        width=9,
        colors={0: RED, 0.99: ORANGE, 0.9999: GREEN},
    ),
    Stat(
        "Partitions without a serving leader",
        "Their items can be neither written nor read strongly. A leader that moves may count for one scrape.",
        or_unknown(_LEADERLESS),
        width=9,
        link=_TO_PARTITIONS,
        colors={0: GREEN, 1: RED},
    ),
    Stat(
        "Firing alerts",
        "Most alerts wait for minutes before they fire. The page of alerts explains each.",
        or_unknown(
            '2 * group by (region, alertname) (ALERTS{alertname=~"Trizone.*",alertstate="firing",severity="page"})'
            ' or group by (region, alertname) (ALERTS{alertname=~"Trizone.*",alertstate="firing"})'
            f" or on (region) 0 * {_REGIONS}",
            "{{region}} {{alertname}}",
        ),
        width=24,
        is_list=True,
        colors={0: BLUE, 1: ORANGE, 2: RED},
        texts={0: "none", 1: "ticket", 2: "page"},
    ),
)

FAILED = (
    Stat(
        "Storage nodes",
        "Those of the catalog that are not silent, and that Prometheus reaches.",
        or_unknown(
            f"avg by (region) ({_NODES})"
            f" * {_as_label('running', '$1 of', 'region', f'sum by (region) ({_NODES})')}"
            f" * {_as_label('known', '$1', 'region', f'count by (region) ({_NODES})')}",
            "{{region}}: {{running}} {{known}}",
        ),
        unit="percentunit",
        width=6,
        link=_TO_NODES,
        colors={0: RED, 0.66: ORANGE, 1: GREEN},
    ),
    Stat(
        "Storage nodes up",
        "By zone. Clients are served while two zones are whole.",
        or_unknown(
            f"sum by (region, zone) ({_NODES})"
            f" * {_as_label('down', '($1 down)', 'region, zone', f'sum by (region, zone) (1 - {_NODES})')}",
            "{{region}} {{zone}} {{down}}",
        ),
        width=18,
        link=_TO_NODES,
        colors={0: RED, 1: ORANGE},
        green_if=r".*\(0 down\)$",
    ),
    Stat(
        "Routers up",
        "Those that Prometheus reaches.",
        or_unknown(f"region:trizone_routers:count or 0 * {_REGIONS}"),
        width=6,
        colors={0: RED, 1: GREEN},
    ),
    _verdict(
        "Auto-admin",
        "Without a leader nothing is repaired and no table changes, but reads and writes go on.",
        _TO_CONTROL,
        ("no leader", RED, f"{_REGIONS} unless on (region) instance:trizone_autoadmin_leader:info"),
        ("member down", ORANGE, 'instance:trizone:down{job="autoadmin",region!=""}'),
        ("leads", GREEN, _REGIONS),
    ),
    Stat(
        "Processes that are down",
        "A storage node counts until it is removed. Another process that has left discovery counts for up to an hour.",
        or_unknown(f"{DOWN} or on (region) 0 * group by (region) (node:trizone:heard)", "{{region}} {{name}}"),
        width=12,
        is_list=True,
        link=_TO_NODES,
        colors={0: GREEN, 1: RED},
        texts={0: "none", 1: "down"},
    ),
    Stat(
        "Impaired nodes",
        "They run, but others have taken their work. Check what the reason names, or drain the node.",
        or_unknown(
            f"sum by (region, name, reason) {_IMPAIRED} > 0 or on (region) sum by (region) {_IMPAIRED}",
            "{{region}} {{name}} {{reason}}",
        ),
        width=12,
        is_list=True,
        link=_TO_NODES,
        colors={0: GREEN, 1: ORANGE},
        texts={0: "none", 1: "impaired"},
    ),
    Stat(
        "Broken links",
        "The first process does not reach the second, a running storage node. Check the network between them.",
        or_unknown(
            f"link:trizone:broken or on (region) 0 * sum by (region) {_IMPAIRED}", "{{region}} {{source}} {{target}}"
        ),
        width=12,
        is_list=True,
        colors={0: GREEN, 1: ORANGE},
        texts={0: "none", 1: "broken"},
    ),
)

_NOT_WORKING = located("trizone_storagenode_replicas_not_working")

HEALING = (
    Stat(
        "Degraded partitions",
        "They lack a full replica on a live node. Only the leader of auto-admin knows.",
        or_unknown(by_region("trizone_autoadmin_partitions_degraded").expression),
        width=6,
        link=_TO_PARTITIONS,
        colors={0: GREEN, 1: ORANGE},
    ),
    Stat(
        "Partitions that get a new replica",
        "Auto-admin is rebuilding or moving one of their replicas.",
        or_unknown(by_region("trizone_autoadmin_partitions_changing").expression),
        width=6,
        link=_TO_PARTITIONS,
    ),
    Stat(
        "Replicas that do not work",
        "On the nodes that answer, by state. The command trizone status gives the remedies.",
        or_unknown(
            f"sum by (region, state) {_NOT_WORKING} > 0 or on (region) sum by (region) {_NOT_WORKING}",
            "{{region}} {{state}}",
        ),
        width=6,
        is_list=True,
        link=_TO_NODES,
        colors={0: GREEN, 1: ORANGE},
    ),
    Stat(
        "Disk free",
        "On the fullest node that answers. Below its reserve a node refuses writes that grow the data.",
        or_unknown(f"bottomk by (region) (1, {located('trizone_storagenode_disk_free_bytes')})", "{{region}} {{name}}"),
        unit="decbytes",
        width=6,
        link=_TO_NODES + "&var-node=${__field.labels.name:percentencode}",
        colors={0: RED, 1e9: ORANGE, 5e9: GREEN},  # TrizoneDiskNearlyFull fires below 5 GB
    ),
)
