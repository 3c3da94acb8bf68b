"""One mutant for each place that could cost a store its only copy. Each names the story that must find it."""

from typing import Final

from tests.simulation.custody.driver import tell
from tests.simulation.custody.stories import STORIES, TRIMMED
from tests.support.mutants.patches import edited, replaced, wrapped
from tests.support.mutants.registry import Mutants
from trizone.migration.old_stores import _Conversion
from trizone.storagenode.replicas import full_stores
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.last_copies import LastCopies
from trizone.storagenode.replicas.replacing.replacer import Replacer
from trizone.storagenode.splits.release import Release
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.checkpoints.record import remove_record
from trizone.storagenode.storage.custody import Custody
from trizone.storagenode.storage.generations import Generations
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.trimming.releasing import LogReleases
from trizone.storagenode.upkeep.checkpointing import Checkpointing
from trizone.storagenode.upkeep.reopening import Reopening
from trizone.storagenode.upkeep.unsafe_recovery import StoppedNode

LOST: Final = "a power cut would lose partition"
NO_CHECKPOINT: Final = f"{LOST} .* no durable checkpoint"
WRONG_PAGES: Final = f"{LOST} .*(not synced, or overwritten|not whole|lacks the checkpoint)"


def _told(_seed: int, story: str) -> None:
    tell(STORIES[story])


MUTANTS = Mutants(_told, controlled=True)


def add(name: str, story: str, found_by: str, *patches) -> None:
    """Register a mutant for large stores, and again for small ones."""
    MUTANTS.add(name, story, found_by, *patches)
    MUTANTS.add(f"{name}, small", f"{story}, small", found_by, *patches)


def _revoke(checkpoints: Checkpoints) -> None:
    """Give the checkpoint up, to free its pages."""
    checkpoints._cancel_next()
    remove_record(checkpoints._disk, checkpoints._folder.path)
    checkpoints.recorded = 0
    checkpoints._release()


async def _revoke_for_room(_hosted, checkpoints, executor) -> None:
    await executor.run(lambda: _revoke(checkpoints))


async def _revoke_at_bound(self, hosted, checkpoints, bound) -> None:
    await _revoke_for_room(hosted, checkpoints, self._parts.executor)
    bound.close()


def _revoking_first(function):
    def revoking(hosted, *arguments, **keywords):
        if hosted.store.checkpoints is not None:
            _revoke(hosted.store.checkpoints)
        return function(hosted, *arguments, **keywords)

    return revoking


add(
    "the log is released beyond the checkpoint",
    "the lift",
    LOST,
    edited(Custody, "release_log", "= base_position(held.store)", "= held.replica.applied"),
    replaced(Custody, "trimmable", lambda self, held: self._log.snapshot_position(held.partition_id)),
    replaced(LogReleases, "_advance", lambda self, hosted, _: self._parts.custody.release_log(hosted)),
)
add(
    "logs are trimmed before the lift",
    "before the lift",
    TRIMMED,
    replaced("trizone.storagenode.trimming.releasing", "is_lifted", lambda _: True),
)
_NOT_CONVERTED = replaced(_Conversion, "convert", lambda *_: None)
add("a torn store is not restored from its old snapshot", "upgrade of torn stores", LOST, _NOT_CONVERTED)
add(
    "an old store is trusted after its sync has failed",
    "upgrade with a failed sync",
    "could not be made durable|LogBroken|StoreBroken",
    edited(_Conversion, "_judge", "isinstance(error.__cause__, OSError)", "False"),
)
add(
    "the snapshots go although a store is damaged",
    "upgrade of damaged stores",
    "the snapshot of a damaged store is deleted",
    edited(LogReleases, "prepare", "if is_needed or not", "if not"),
)
add(
    "an optional checkpoint keeps its old record",
    "upgrade of optional checkpoints",
    f"{LOST} .* is optional",
    edited(Checkpoints, "resume", "self.begin()()", "self.recorded = self._pin.id()"),
)
add(
    "a start after a kill discards the stores",
    "kill",
    NO_CHECKPOINT,
    replaced(Custody, "is_kept", lambda *_: False),
    replaced(Custody, "is_trusted", lambda *_: False),
)
add(
    "a store without a checkpoint is trusted after a kill",
    "failed first sync and kill",
    WRONG_PAGES,
    replaced(Custody, "is_trusted", lambda _self, _ids, stop: stop.trusted),
    replaced(LmdbStore, "is_proved", True),  # it has no saved page table either, so it would be verified
)
add(
    "a crash loop discards the stores",
    "crash loop",
    NO_CHECKPOINT,
    edited(Custody, "review", "if self.is_kept(ids):", "if self.is_kept(ids) and stop is not LastStop.KEEPS_CRASHING:"),
)
add(
    "a failed sync discards the store",
    "failed sync",
    NO_CHECKPOINT,
    replaced(Custody, "survives_failed_sync", lambda *_: False),
    edited(Custody, "discard_unsynced", "if self.is_kept(ids):", "if False:"),
)
add(
    "a sync counts after one has failed",
    "failed sync",
    WRONG_PAGES,
    replaced(Checkpoints, "sync_failed", lambda *_: None),
    edited(Checkpointing, "_await", "await hosted.lifecycle.sync_failed(error, self._parts.executor)", "pass"),
)
add(
    "a start after a kill trusts the page cache",
    "failed sync and kill",
    WRONG_PAGES,
    edited(Custody, "review", "if not self.roll_back(ids):", "if not (stop.trusted or self.roll_back(ids)):"),
)
add(
    "a write does not notice that the pin is gone",
    "zeroed table of readers",
    WRONG_PAGES,
    replaced(Checkpoints, "require_pin", lambda *_: None),
)
_STAND_ASIDE = "await self._parts.executor.run(old.close)"
_DISCARD = "; self._parts.stores.discard(hosted.partition_id, hosted.replica.replica)"
_DISCARDS_SUSPECT = edited(Reopening, "_stand_aside", _STAND_ASIDE, _STAND_ASIDE + _DISCARD)
add("a damaged lock file discards the store", "zeroed lock file", NO_CHECKPOINT, _DISCARDS_SUSPECT)
add("a suspicion discards the store", "suspected damage", NO_CHECKPOINT, _DISCARDS_SUSPECT)
add("a damaged store goes before its replacement", "real damage", "went before its replacement", _DISCARDS_SUSPECT)
add("a halt revokes the checkpoint", "halt", NO_CHECKPOINT, wrapped(HostedReplica, "contain", _revoking_first))
add("a slow disk revokes it", "slow disk", NO_CHECKPOINT, replaced(Checkpointing, "_advance", _revoke_at_bound))
add("a growing map revokes it", "growing map", NO_CHECKPOINT, replaced(Checkpointing, "_advance", _revoke_at_bound))
add("a full disk revokes it", "full disk", NO_CHECKPOINT, replaced(full_stores, "_advance", _revoke_for_room))
add("a full map revokes it", "full map", NO_CHECKPOINT, replaced(full_stores, "_advance", _revoke_for_room))
add(
    "a resize leaves the checkpoint without a pin",
    "growing map",
    WRONG_PAGES,
    edited(Checkpoints, "unpinned", "self._pin = self._begin_pin()", "pass"),
)
_CHOOSES_EARLY = edited(
    Checkpoints, "_finish", "self._sync_file()", "self._settle and self._settle(self._applied)\n    self._sync_file()"
)
_STAYS_STAGED = replaced(LmdbGeneration, "_settle", lambda *_: None)
for _story in ("compaction", "encryption", "split"):
    add(f"a generation is chosen before its checkpoint is durable, in a {_story}", _story, LOST, _CHOOSES_EARLY)
add("the log is released before the rename", "encryption", f"{LOST} .* its checkpoint is at position", _STAYS_STAGED)
add(
    "the former generation goes before the choice is durable",
    "compaction",
    NO_CHECKPOINT,
    edited(Generations, "choose", "self._disk.sync_directory(self._next)", "pass"),
)
add(
    "a child counts as durable before it is chosen",
    "split",
    NO_CHECKPOINT,
    edited(LmdbGeneration, "swap", "succeed(self._settle,", "succeed(self._settle if former else lambda _: None,"),
)
add(
    "a generation that is not chosen forgets the former one's base",
    "failed sync of a new generation",
    "could not be made durable",
    edited(Checkpoints, "succeed", "= former.base_position", "= 0"),
)
add(
    "a parent does not wait for its children's bases",
    "late children",
    LOST,
    replaced(Release, "are_secure", lambda *_: True),
    edited(Release, "secure", "await self.await_checkpoints(children)", "pass"),
)
add(
    "a parent that has returned to before its seal is dropped",
    "kill of a dropped parent",
    NO_CHECKPOINT,
    edited(LastCopies, "_backs_children", "seal is None and hosted.may_serve", "seal is None"),
)
add(
    "a parent whose seal is only deferred is dropped",
    "halt of a dropped parent before its seal",
    "a halted parent is dropped",
    edited(LastCopies, "_backs_children", "is_only_base(hosted, children)", "not hosted.health.serves"),
)
add(
    "a doubted parent installs a released file",
    "relapse of a parent",
    NO_CHECKPOINT,
    replaced(Installer, "_is_premature", lambda *_: False),
)
add(
    "the old store goes before the log records a peer's copy",
    "peer's copy",
    NO_CHECKPOINT,
    edited(
        Replacer,
        "_build_and_swap",
        "await self._choose(",
        "(old := hosted.store.checkpoints)._disk.remove(old._folder.path + '/checkpoint'); await self._choose(",
    ),
)
add(
    "an accepted loss sets the only copy aside",
    "accepted loss",
    NO_CHECKPOINT,
    edited(StoppedNode, "set_aside_newer_states", "    ends = self._ends()", "    ends, kept = {}, []"),
)
add(
    "a log that ends before the checkpoint is left so",
    "accepted loss of the log's end",
    "the end of the log is lost",
    replaced(StoppedNode, "_restart_log", lambda *_: None),
)
add(
    "a forced recovery drops the checkpoint",
    "forced recovery",
    NO_CHECKPOINT,
    edited(StoppedNode, "_committed", "custody.roll_back(ids)", "not stores.forget_checkpoint(*ids)"),
)
