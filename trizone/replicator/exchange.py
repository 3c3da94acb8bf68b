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
        self._received: dict[str, tuple[bytes, Mapping[str, Table]]] = {}
        self._sent_hashes: dict[str, bytes] = {}

    # --- as the caller ---

    def build_request(self, own_region: str, region: str, advertised: AdvertisedTables) -> regions_pb2.ExchangeRequest:
        """Build the request for another region."""
        is_omitted = self._sent_hashes.get(region) == advertised.hash
        cached_hash, _ = self._received.get(region, (b"", {}))
        return regions_pb2.ExchangeRequest(
            region=own_region,
            to_region=region,
            tables=[] if is_omitted else advertised.states,
            hash=advertised.hash,
            left_out=is_omitted,
            known_hash=cached_hash,
        )

    def receive_reply(
        self, region: str, advertised: AdvertisedTables, reply: regions_pb2.ExchangeReply
    ) -> Mapping[str, Table] | None:
        """The other region's tables according to its reply, or None if they are unavailable."""
        if reply.not_known or reply.error:
            self._sent_hashes.pop(region, None)
        else:
            self._sent_hashes[region] = advertised.hash
        if not reply.known:
            return None
        return self._decode_or_recall(region, reply.tables, reply.hash, is_omitted=reply.left_out)

    # --- as the callee ---

    def receive_request(self, request: regions_pb2.ExchangeRequest) -> Mapping[str, Table] | None:
        """The asking region's tables; None if it left them out and they are not known."""
        return self._decode_or_recall(request.region, request.tables, request.hash, is_omitted=request.left_out)

    def build_reply(
        self, request: regions_pb2.ExchangeRequest, advertised: AdvertisedTables, **fields: bool | str
    ) -> regions_pb2.ExchangeReply:
        """Build the reply."""
        is_omitted = request.known_hash == advertised.hash
        return regions_pb2.ExchangeReply(
            known=True,
            tables=[] if is_omitted else advertised.states,
            hash=advertised.hash,
            left_out=is_omitted,
            **fields,  # type: ignore[arg-type]
        )

    def _decode_or_recall(
        self, region: str, states: Iterable[regions_pb2.TableState], hash_: bytes, *, is_omitted: bool
    ) -> Mapping[str, Table] | None:
        if is_omitted:
            cached_hash, tables = self._received.get(region, (b"", {}))
            return tables if cached_hash == hash_ else None
        tables = {state.name: decode_table(state.definition) for state in states}
        self._received[region] = (hash_, tables)
        return tables
