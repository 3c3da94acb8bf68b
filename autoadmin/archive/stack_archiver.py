"""Keeps a current copy of each CloudFormation stack in the archive, so that a cluster's restore has its stacks.

Stacks are rows of an internal table, which this module polls. archiver.py runs it on auto-admin's leader. It writes
through that leader's *claim* on the cluster's folder (claim.py).
"""

import asyncio
import logging
from collections.abc import Callable, Collection
from hashlib import blake2b
from typing import Final

from trizone.autoadmin.archive.claim import DivergedError, FolderClaim
from trizone.autoadmin.archive.context import ArchiverContext
from trizone.autoadmin.consensus.member import LeadershipLost, NotLeader
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.folder import names_in
from trizone.cluster.archive.stack_copy import STACK_OBJECT, stack_key, stacks_prefix
from trizone.cluster.objects.store import ObjectStoreError
from trizone.cluster.stack_rows import STACKS, stack_rows
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table

READ_BYTES_PER_SECOND: Final = 1 << 20
"""Stacks are not in the catalog, so only reading them shows a change. A usual one has a few kilobytes."""
WRITE_AGAIN_S: Final = 3_600.0
"""An earlier leader's late upload or damage may spoil a copy, so even an unchanged one is written again."""

_log = logging.getLogger(__name__)


class StackArchiver:
    """The task that copies stacks. `names` lists those in the archive, and `problem` says why the last round failed.

    Each stack has an object of its own, so that neither memory nor uploads grow with the number of stacks.

    The copy of the catalog lists `names`, so that a lost object shows. An object is therefore written before it is in
    `names`, and deleted only once it is not among those that the archive's copy of the catalog has `listed`. That
    callback returns None until this leader has written such a copy.
    """

    def __init__(
        self, claim: FolderClaim, context: ArchiverContext, listed: Callable[[], Collection[str] | None]
    ) -> None:
        self._claim = claim
        self._context = context
        self._listed = listed
        self._stored: dict[str, bytes] = {}  # by name, the digest of what its object holds; empty if unknown
        self._written_as: tuple[object, float] = (None, 0.0)  # the keys and the hour in which all were written
        self.names: tuple[str, ...] = ()
        self.problem = ""

    async def load(self) -> None:
        """List the stacks that earlier leaders have stored. Raises ObjectStoreError."""
        objects = await names_in(self._claim.store, stacks_prefix(self._claim.root), STACK_OBJECT)
        self._stored = {each.rpartition(".")[0]: b"" for each in objects}
        self.names = tuple(sorted(self._stored))

    async def run(self) -> None:
        """Work until cancelled."""
        while True:
            try:
                if (table := self._context.control.topology.internal_table(STACKS)) is not None:
                    await self._copy_changed(table)
                    await self._delete_unlisted()
                self.problem = ""
            except NotLeader, LeadershipLost, DivergedError:
                pass  # the archiver ends this task
            except (ApiError, ObjectStoreError) as error:
                if not self.problem:
                    _log.warning("the stacks cannot be archived: %s", error)
                self.problem = f"The latest changes of stacks are not archived: {error}"
            await asyncio.sleep(self._context.settings.archive_interval)

    async def _copy_changed(self, table: Table) -> None:
        """Read all stacks at a limited rate, and store those that have changed."""
        context = self._context
        keys = table.encryption
        written_as = (keys, context.clock.boottime() // WRITE_AGAIN_S)
        if written_as != self._written_as:  # forget the digests, so that all stacks are written again
            self._stored = dict.fromkeys(self._stored, b"")
            self._written_as = written_as
        names = []
        async for row in stack_rows(context.calls):
            names.append(row.name)
            await asyncio.sleep(len(row.body) / READ_BYTES_PER_SECOND)
            digest = blake2b(row.body).digest()
            if self._stored.get(row.name) != digest:
                copy = row if keys is None else row.sealed(keys, await context.unlock(table.id, keys))
                await self._claim.renew()  # so that a cluster with an older catalog sees that the folder is ahead of it
                await self._claim.put(stack_key(self._claim.root, row.name), encode_document(copy))
                self._stored[row.name] = digest
        self.names = tuple(names)

    async def _delete_unlisted(self) -> None:
        """Delete the objects of the stacks that are gone, once the archive's copy of the catalog lacks them too."""
        if (listed := self._listed()) is not None:
            for name in sorted(self._stored.keys() - {*self.names, *listed}):
                await self._claim.check()
                await self._claim.store.delete(stack_key(self._claim.root, name))
                del self._stored[name]
