"""Event source mappings in the catalog."""

from __future__ import annotations

from typing import Final

from trizone.cluster.catalog.records import RecordKind
from trizone.dynamo.triggers.mappings import EventSourceMapping

MAPPINGS: Final = RecordKind("mapping", EventSourceMapping)
"""By UUID."""
HOST_PATH: Final = "/trizone/triggers/"
"""The routes by which a router hosts a consumer in another process: this, the mapping's UUID, a slash and a method."""
