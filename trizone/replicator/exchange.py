"""Exchanges global table definitions between regions, and caches them to avoid resending.

Any replicator of a region may answer, and each has its own cache. On a cache miss it requests the full tables.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from hashlib import blake2b

from trizone.cluster.wire import regions_pb2
from trizone.dynamo.regions import without_keys
from trizone.dynamo.table import Table, decode_table, encode_table


class AdvertisedTables:
    """This region's table definitions in wire form."""

    def __init__(self, tables: Iterable[Table]) -> None:
        self.states = [
            regions_pb2.TableState(name=table.name, definition=encode_table(without_keys(table))) for table in tables
        ]
        digest = blake2b(digest_size=16)
        for state in self.states:
            digest.update(len(state.definition).to_bytes(4, "big") + state.definition)
        self.hash = digest.digest()


class ExchangeCache:
    """Caches the tables last received from each region, and which were sent to it."""

    def __init__(self) -> None:
        self._tables: dict[str, tuple[bytes, Mapping[str, Table]]] = {}
        self._told: dict[str, bytes] = {}

    # --- asking ---

    def request(self, own: str, region: str, told: AdvertisedTables) -> regions_pb2.ExchangeRequest:
        """Build the request for another region."""
        left_out = self._told.get(region) == told.hash
        return regions_pb2.ExchangeRequest(
            region=own,
            to_region=region,
            tables=[] if left_out else told.states,
            hash=told.hash,
            left_out=left_out,
            known_hash=self._tables.get(region, (b"", {}))[0],
        )

    def answered(
        self, region: str, told: AdvertisedTables, reply: regions_pb2.ExchangeReply
    ) -> Mapping[str, Table] | None:
        """The other region's tables according to its reply, or None if they are unavailable."""
        if reply.not_known or reply.error:
            self._told.pop(region, None)
        else:
            self._told[region] = told.hash
        return self._take(region, reply.tables, reply.hash, left_out=reply.left_out) if reply.known else None

    # --- answering ---

    def asked(self, request: regions_pb2.ExchangeRequest) -> Mapping[str, Table] | None:
        """The asking region's tables; None if it left them out and they are not known."""
        return self._take(request.region, request.tables, request.hash, left_out=request.left_out)

    def reply(
        self, request: regions_pb2.ExchangeRequest, told: AdvertisedTables, **members: bool | str
    ) -> regions_pb2.ExchangeReply:
        """Build the reply."""
        left_out = request.known_hash == told.hash
        return regions_pb2.ExchangeReply(
            known=True,
            tables=[] if left_out else told.states,
            hash=told.hash,
            left_out=left_out,
            **members,  # type: ignore[arg-type]
        )

    def _take(
        self, region: str, states: Iterable[regions_pb2.TableState], hash_: bytes, *, left_out: bool
    ) -> Mapping[str, Table] | None:
        if left_out:
            known, tables = self._tables.get(region, (b"", {}))
            return tables if known == hash_ else None
        found = {state.name: decode_table(state.definition) for state in states}
        self._tables[region] = (hash_, found)
        return found
