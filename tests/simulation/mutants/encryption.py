"""Ways in which encryption on the nodes could be wrong, each with the story or the storm that must find it."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import replace
from unittest.mock import patch

from tests.simulation.encryption import stories
from tests.simulation.harness.shape import TRIMMING, Shape
from tests.simulation.scenarios.storm import Features, Plan
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.requests.kinds import kind_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.log.segments import Segments
from trizone.storagenode.replicas import hosted as hosting
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_keys import NodeKeys
from trizone.storagenode.serving.dispatch import Dispatcher
from trizone.storagenode.snapshots import trimmer
from trizone.storagenode.state.commands.indexes import encode_read
from trizone.storagenode.storage import encrypted_rows, layout, lmdb_store
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys
from trizone.storagenode.upkeep import scrub
from trizone.storagenode.upkeep.locking import Locking

CALM = Plan(
    seconds=5,
    weights={"hand over": 1.0},
    shape=Shape(partitions=1, settings={**TRIMMING, "scrub_interval": 1.0, "log_keep_seconds": 5.0}),
    features=Features(streamed=True),
    encrypted=True,
)
CHANGING = replace(CALM, weights={"changed key": 1.0})
MUTANTS = {}
"""By name: the mutant, a story or a plan, and words of the violation that a plan must show."""


def _mutant(found_by, words=""):
    def register(function):
        MUTANTS[function.__name__] = contextmanager(function), found_by, words

    return register


@_mutant(CALM, "shows an item")
def plain_change_rows():
    with patch.object(encrypted_rows, "ENCRYPTED_KINDS", encrypted_rows.ENCRYPTED_KINDS - set(layout.CHANGE)):
        yield


@_mutant(CALM, "repeats a nonce")
def repeated_nonce():
    """Nonces follow from what is encrypted, as they would from a position."""
    seal = TableCipher.seal

    def sealed(cipher, plain, associated):
        cipher._random_bytes = lambda count: (len(plain) % 256).to_bytes(count, "little")
        return seal(cipher, plain, associated)

    with patch.object(TableCipher, "seal", sealed):
        yield


@_mutant(CHANGING, "is not under the last key")
def key_used_before_it_is_committed():
    """A leader encrypts with the catalog's newest key, and writes to the log before the schema that names it."""
    propose = HostedReplica._propose_schema

    def early(hosted):
        wanted, schema = hosted.wanted_schema, hosted.partition.schema
        if hosted.serving and wanted is not None and wanted.schema_version > schema.schema_version:
            hosted.partition.schema = wanted
            hosted.payloads.append(encode_read({}))
            hosted.propose_gathered()
            hosted.partition.schema = schema
        propose(hosted)

    with patch.object(HostedReplica, "_propose_schema", early):
        yield


@_mutant(stories.replicas_agree)
def sums_over_ciphertext():
    """Each replica's sum matches its own rows, and no other replica's."""
    with (
        patch.object(lmdb_store.LmdbStore, "row_sum", lambda store: _stored_sum(store)),
        patch.object(scrub, "require_intact", lambda *_: None),
    ):
        yield


def _stored_sum(store):
    rows = store._environment.scan(
        lambda reading: lmdb_store.rows_between(reading, *layout.row_range(b"", b""), store._verify)
    )
    return sum(int.from_bytes(value[codec.HEADER_SIZE :][:8], "little") for _, value in rows)


@_mutant(stories.disabled_over_restarts)
def locked_replica_pins_the_log():
    first_needed = trimmer.first_needed
    with patch.object(
        trimmer, "first_needed", lambda hosted, *rest: 0 if hosted.locked else first_needed(hosted, *rest)
    ):
        yield


@_mutant(stories.disabled_while_running)
def missing_key_is_damage():
    require = ReplicaKeys.require

    def broken(keys):
        if keys.missing:
            raise StoreBroken("a row cannot be decrypted")
        return require(keys)

    with (
        patch.object(ReplicaKeys, "require", broken),
        patch.object(scrub, "may_be_checked", lambda hosted: not (hosted.dropped or hosted.health.is_damaged)),
    ):
        yield


@_mutant(stories.unreachable)
def unreachable_is_disabled():
    refusal = NodeKeys.refusal
    with patch.object(NodeKeys, "refusal", lambda keys, of: refusal(keys, of) or keys.ring.problem):
        yield


@_mutant(stories.unreachable)
def leader_without_keys_stays():
    with patch.object(Locking, "_make_way", lambda *_: None):
        yield


@_mutant(stories.follower_without_keys)
def deferred_entries_grow_without_bound():
    with patch.object(Locking, "_bound_deferred", lambda *_: None):
        yield


@_mutant(stories.prepared_transaction)
def locked_replica_has_no_marks():
    handle = Dispatcher.handle

    def heedless(dispatcher, hosted, responder):
        if hosted.locked and kind_of(responder.request).ends_transaction:
            responder.write(storage_pb2.TransactReply())
            return False
        return handle(dispatcher, hosted, responder)

    with patch.object(Dispatcher, "handle", heedless):
        yield


@_mutant(stories.encrypted_in_place)
def plain_segments_are_reused():
    with patch.object(Segments, "remove_spares", lambda _: None):
        yield


@_mutant(CALM, "is not encrypted")
def plain_log_entries():
    with patch.object(hosting, "encrypt_payload", lambda payload, _: payload):
        yield
