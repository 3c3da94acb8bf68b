"""The router's interface for the tools that run one in their own process: `trizone.Cluster` and the test server.

Tools import nothing else of the router but `introspection.py`. Rules that both apply belong in `trizone.api`.
"""

from trizone.router.admin.request_audit import RequestAudit
from trizone.router.admin.routes import check_body_size, refuse_web_pages
from trizone.router.core.json_protocol import JsonProtocol
from trizone.router.service import Router
from trizone.router.transfers.transfer import BULK_PUT, EXPORT, IMPORT
from trizone.router.triggers.host import MappingHost
from trizone.router.triggers.service import RouterTriggers

__all__ = [
    "BULK_PUT",
    "EXPORT",
    "IMPORT",
    "JsonProtocol",
    "MappingHost",
    "RequestAudit",
    "Router",
    "RouterTriggers",
    "check_body_size",
    "refuse_web_pages",
]
