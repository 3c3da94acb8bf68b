"""Ways in which encryption on the nodes could be wrong, each with the story or the storm that must find it."""

from dataclasses import replace
from unittest.mock import patch

from tests.simulation.encryption import stories
from tests.simulation.harness.shape import TRIMMING, Shape
from tests.simulation.scenarios.encryption import run_encryption
from tests.simulation.scenarios.storm import Features, Plan
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.requests.kinds import kind_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.log.segments import Segments
from trizone.storagenode.replicas import proposals as proposing
from trizone.storagenode.replicas.node_keys import NodeKeys
from trizone.storagenode.replicas.proposals import Proposals
from trizone.storagenode.replicas.states import FORBIDDEN_BY, ReplicaState, StorePurpose
from trizone.storagenode.serving.dispatch import Dispatcher
from trizone.storagenode.state.commands.indexes import encode_read
from trizone.storagenode.storage import encrypted_rows, layout, lmdb_store
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys
from trizone.storagenode.trimming import trimmer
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
MUTANTS = Mutants(run_encryption, seeds=range(1, 6))
STORY_MUTANTS = Mutants(lambda seed, story: stories.tell(story, seed=seed))


@MUTANTS.register(CALM, "shows an item")
def plain_change_rows():
    with replaced(encrypted_rows, "ENCRYPTED_KINDS", encrypted_rows.ENCRYPTED_KINDS - set(layout.CHANGE)):
        yield


@MUTANTS.register(CALM, "repeats a nonce")
def repeated_nonce():
    """Nonces follow from what is encrypted, as they would from a position."""
    seal = TableCipher.seal

    def sealed(cipher, plain, associated):
        cipher._random_bytes = lambda count: (len(plain) % 256).to_bytes(count, "little")
        return seal(cipher, plain, associated)

    with replaced(TableCipher, "seal", sealed):
        yield


@MUTANTS.register(CHANGING, "is not under the last key")
def key_used_before_it_is_committed():
    """A leader encrypts with the catalog's newest key, and writes to the log before the schema that names it."""
    propose = Proposals.propose_schema

    def early(proposals):
        hosted = proposals._hosted
        wanted, schema = proposals.wanted_schema, hosted.partition.schema
        if hosted.serving and wanted is not None and wanted.schema_version > schema.schema_version:
            hosted.partition.schema = wanted
            proposals.payloads.append(encode_read({}))
            proposals.propose_gathered()
            hosted.partition.schema = schema
        propose(proposals)

    with replaced(Proposals, "propose_schema", early):
        yield


@STORY_MUTANTS.register(stories.replicas_agree, "error.getMessage|repairs.repaired")
def sums_over_ciphertext():
    """Each replica's sum matches its own rows, and no other replica's."""
    with (
        replaced(lmdb_store.LmdbStore, "row_sum", lambda store: _stored_sum(store)),
        replaced(scrub, "require_intact", lambda *_: None),
    ):
        yield


def _stored_sum(store):
    rows = store._environment.scan(lambda reading: reading.rows_between(*layout.row_range(b"", b"")))
    return sum(int.from_bytes(value[codec.HEADER_SIZE :][:8], "little") for _, value in rows)


@STORY_MUTANTS.register(stories.disabled_over_restarts, "server_errors|oldest_segment")
def locked_replica_pins_the_log():
    first_needed = trimmer.first_needed
    with replaced(trimmer, "first_needed", lambda hosted, *rest: 0 if hosted.locked else first_needed(hosted, *rest)):
        yield


@STORY_MUTANTS.register(stories.disabled_while_running, "repairs.repaired")
def missing_key_is_damage():
    require = ReplicaKeys.require

    def broken(keys):
        if keys.missing:
            raise StoreBroken("a row cannot be decrypted")
        return require(keys)

    with (
        replaced(ReplicaKeys, "require", broken),
        patch.dict(FORBIDDEN_BY, {StorePurpose.CHECK: FORBIDDEN_BY[StorePurpose.CHECK] - {ReplicaState.LOCKED}}),
    ):
        yield


@STORY_MUTANTS.register(stories.unreachable, "leader is not None")
def unreachable_is_disabled():
    refusal = NodeKeys.refusal
    with replaced(NodeKeys, "refusal", lambda keys, of: refusal(keys, of) or keys.ring.problem):
        yield


@STORY_MUTANTS.register(stories.unreachable, "await get.* is not None")
def leader_without_keys_stays():
    with replaced(Locking, "_make_way", lambda *_: None):
        yield


@STORY_MUTANTS.register(stories.follower_without_keys, "live .* < PAST_THE_LOG")
def deferred_entries_grow_without_bound():
    with replaced(Locking, "_bound_deferred", lambda *_: None):
        yield


@STORY_MUTANTS.register(stories.prepared_transaction, "in prepared_transaction: .*both")
def locked_replica_has_no_marks():
    handle = Dispatcher.handle

    def heedless(dispatcher, hosted, responder):
        if hosted.locked and kind_of(responder.request).ends_transaction:
            responder.write(storage_pb2.TransactReply())
            return False
        return handle(dispatcher, hosted, responder)

    with replaced(Dispatcher, "handle", heedless):
        yield


@STORY_MUTANTS.register(stories.encrypted_in_place, "plain_copies")
def plain_segments_are_reused():
    with replaced(Segments, "remove_spares", lambda _: None):
        yield


@MUTANTS.register(CALM, "is not encrypted")
def plain_log_entries():
    with replaced(proposing, "encrypt_payload", lambda payload, _: payload):
        yield
