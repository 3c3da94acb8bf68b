"""Composes the settings of the programs beside a cluster: haproxy and Prometheus. Pure.

haproxy has two ways to look a name up, and neither is enough. At its start it asks the system, which knows /etc/hosts
and search domains, but it never asks again. Its own resolver keeps asking, but only DNS and only for the name as it is
written, and it drops a server that DNS has not known for some weeks. So a router with a name is listed once for each.
"""

from collections.abc import Iterator
from typing import Final

from trizone.cluster.security.access import AUTO_ADMIN, ROUTER, STORAGE_NODE
from trizone.operator_tools.servers.layout import PlacedProcess, ServerLayout
from trizone.operator_tools.servers.servers_file import is_address
from trizone.operator_tools.servers.settings_files import HEADER

WAIT_FOR_NAMES: Final = f"""{HEADER}# For /etc/systemd/system/haproxy.service.d.
# A name that needs a search domain is looked up only at the start, so haproxy waits until any server has an address.
[Service]
TimeoutStartSec=infinity
ExecStartPre=/bin/sh -c 'until sed -n "s/^ *server  *[^ ]*  *//p" "$$CONFIG" | cut -d: -f1 | sort -u | \\
    xargs getent ahosts | grep -q .; do sleep 1; done'
"""


def haproxy_settings(layout: ServerLayout, port: int, timer_scale: float) -> str:
    """Return settings that pass HTTPS through, and close the connections of a router that fails its health check."""
    routers = list(layout.of(ROUTER))
    servers = "".join(f"    {line}\n" for each in routers for line in _server_lines(each, len(routers)))
    return f"""{HEADER}global
    user haproxy
    group haproxy

# While DNS fails, a router keeps its last address. 24 days are about the most that haproxy accepts.
resolvers dns
    parse-resolv-conf
    hold nx 24d
    hold other 24d
    hold refused 24d
    hold timeout 24d

# A router's address comes from DNS. If that gives none that works, its address "at-start", from the system, is used.
listen trizone
    bind :{port}
    mode tcp
    timeout connect 1s
    timeout check {round(3 * timer_scale)}s
    timeout client 310s
    timeout server 310s
    option allbackups
    option redispatch 1
    option httpchk GET /readyz?connected
    default-server check inter 1s fall 2 rise 1 on-marked-down shutdown-sessions
    default-server resolve-prefer ipv4 resolve-opts allow-dup-ip
{servers}"""


def _server_lines(router: PlacedProcess, routers: int) -> Iterator[str]:
    """Yield a router's lines. The last gives it its share while DNS knows only other routers."""
    name, place = router.name, f"{router.address} port {router.metrics_port}"
    if is_address(router.address.rpartition(":")[0]):
        yield f"server {name} {place}"
        return
    yield f"server {name} {place} resolvers dns init-addr none"
    yield f"server {name}-at-start {place} backup init-addr libc,none"
    yield f"use-server {name}-at-start if !{{ srv_is_up({name}) }} {{ rand({routers}) eq 0 }}"


def prometheus_settings(layout: ServerLayout) -> str:
    """Return settings that scrape every process, under the job names that the rules and dashboards use."""
    jobs = ""
    for role in (STORAGE_NODE, AUTO_ADMIN, ROUTER):
        jobs += f"  - job_name: {role}\n    static_configs:\n      - targets:\n"
        jobs += "".join(f'          - "{each.host}:{each.metrics_port}"\n' for each in layout.of(role))
    return f"""{HEADER}global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files: [trizone.rules.yml]

alerting:
  alertmanagers:
    - static_configs: [{{ targets: ["localhost:9093"] }}]

scrape_configs:
{jobs}"""
