"""Builds and reads the messages of `Regions/Exchange`, leaving out table definitions that the other side already has.

In every round, `RegionMembership` calls each other region to swap the definitions of their global tables: the request
carries the caller's tables, and the reply the callee's. Definitions rarely change, so each message has a hash of the
sender's tables, and omits the tables themselves (`left_out`) if the receiver should have them cached:

- The caller omits its tables if the callee's region accepted the same hash in its last reply.
- The callee omits its tables if the request's `known_hash` shows that the caller has them.

The caller can be wrong, because any replicator of a region may answer, and each has its own cache in memory. On a cache
miss the callee replies with `not_known`, and the caller's next request has the full tables again.

This module sends nothing and merges nothing; `membership.py` does both.
"""

from collections.abc import Iterable, Mapping
from hashlib import blake2b

from trizone.cluster.wire import regions_pb2
from trizone.dynamo.regions import without_keys
from trizone.dynamo.table import Table, decode_table, encode_table


class AdvertisedTables:
    """The table definitions that this region sends to others, encoded once and without their encryption keys.

    `states` has the encoded tables, and `hash` identifies the whole list.
    """

    def __init__(self, tables: Iterable[Table]) -> None:
        self.states = [
            regions_pb2.TableState(name=table.name, definition=encode_table(without_keys(table))) for table in tables
        ]
        digest = blake2b(digest_size=16)
        for state in self.states:
            # The length prefix keeps the boundaries between definitions in the hash.
            digest.update(len(state.definition).to_bytes(4, "big") + state.definition)
        self.hash = digest.digest()


class ExchangeCache:
    """One replicator's record of the tables that it has received from each other region, and has sent to it.

    One exchange is `build_request` in the caller, `receive_request` and `build_reply` in the callee, and then
    `receive_reply` in the caller. Every replicator plays both roles with the same cache.
    """

    def __init__(self) -> None:
        # By region: the hash of the tables last received from it, and those tables by name.
        self._received: dict[str, tuple[bytes, Mapping[str, Table]]] = {}
        # By region: the hash of this region's tables that it last accepted.
        self._sent_hashes: dict[str, bytes] = {}

    # --- as the caller ---

    def build_request(self, own_region: str, region: str, advertised: AdvertisedTables) -> regions_pb2.ExchangeRequest:
        """Build the request from `own_region` to `region`, omitting the tables if that region has accepted them."""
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
        """Record whether `region` accepted `advertised`, which the request offered, and return that region's tables.

        Returns None if the reply has no view of them (the region has no catalog yet, or refused the request), or if it
        omits tables that are not cached here.
        """
        if reply.not_known or reply.error:
            self._sent_hashes.pop(region, None)  # it lacks the tables or could not merge them: send them again
        else:
            self._sent_hashes[region] = advertised.hash
        if not reply.known:
            return None
        return self._decode_or_recall(region, reply.tables, reply.hash, is_omitted=reply.left_out)

    # --- as the callee ---

    def receive_request(self, request: regions_pb2.ExchangeRequest) -> Mapping[str, Table] | None:
        """Return the calling region's tables by name, or None if the request omits tables that are not cached here."""
        return self._decode_or_recall(request.region, request.tables, request.hash, is_omitted=request.left_out)

    def build_reply(
        self, request: regions_pb2.ExchangeRequest, advertised: AdvertisedTables, **fields: bool | str
    ) -> regions_pb2.ExchangeReply:
        """Build the reply to `request`, omitting this region's tables if the caller has them cached.

        `fields` sets further fields of the reply: `not_known` after a cache miss, or `error`.
        """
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
        """Decode and cache the tables in a message. If it omits them, return the cached ones, or None on a miss."""
        if is_omitted:
            cached_hash, tables = self._received.get(region, (b"", {}))
            return tables if cached_hash == hash_ else None
        tables = {state.name: decode_table(state.definition) for state in states}
        self._received[region] = (hash_, tables)
        return tables
