"""Composes the settings of the programs beside a cluster: haproxy and Prometheus. Pure."""

from __future__ import annotations

from trizone.cluster.security.access import AUTO_ADMIN, ROUTER, STORAGE_NODE
from trizone.operator_tools.servers.layout import ServerLayout
from trizone.operator_tools.servers.settings_files import HEADER


def haproxy_settings(layout: ServerLayout, port: int, timer_scale: float) -> str:
    """Return settings that pass HTTPS through, and close the connections of a router that fails its health check.

    A server whose name does not resolve stays out until the next reload, instead of keeping haproxy from starting.
    """
    servers = "".join(f"    server {each.name} {each.address} port {each.metrics_port}\n" for each in layout.of(ROUTER))
    return f"""{HEADER}global
    user haproxy
    group haproxy

listen trizone
    bind :{port}
    mode tcp
    timeout connect 1s
    timeout check {round(3 * timer_scale)}s
    timeout client 310s
    timeout server 310s
    option redispatch 1
    option httpchk GET /readyz?connected
    default-server check inter 1s fall 2 rise 1 on-marked-down shutdown-sessions init-addr last,libc,none
{servers}"""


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
