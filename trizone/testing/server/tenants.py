"""Creates and resets the test server's clusters, its tenants: one for each access key and region, made on demand.

All regions of an access key share a clock, which tests can advance. A reset either ends a cluster or, more quickly,
empties it for reuse. An emptied cluster `is_idle` until it is asked for again.
"""

import asyncio
import gc
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Final

from trizone.api.http.buffers import UnsentReplies
from trizone.cluster.runtime.clock import AdvancingClock
from trizone.dynamo.errors import validation
from trizone.testing.embedded.advancing import advance_clock
from trizone.testing.server.addressing import Owner
from trizone.testing.server.options import Prepare, ServerOptions
from trizone.testing.server.tenant import Tenant

CLUSTERS_MAX: Final = 64
KEPT_CLUSTERS_MAX: Final = 8
"""With more clusters than this, a reset ends them, so that those of finished workers do not pile up."""
KEYS_MAX: Final = 10_000
_REGION: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}")


@dataclass
class _KeyState:
    """The clusters of one access key. `prepare` fills each new one, and `turn` serializes resets and clock changes."""

    prepare: Prepare | None
    clock: AdvancingClock
    regions: dict[str, Tenant] = field(default_factory=dict)
    turn: asyncio.Lock = field(default_factory=asyncio.Lock, compare=False)


class Tenants:
    """All clusters of the server. A `key` of "" means all keys. The methods raise ApiError."""

    def __init__(self, options: ServerOptions) -> None:
        self.options = options
        self.replies = UnsentReplies()
        self._keys: dict[str, _KeyState] = {}
        self._later_keys = _KeyState(options.prepare, AdvancingClock())  # the template for keys that are not yet known

    def __iter__(self) -> Iterator[Tenant]:
        return iter([tenant for state in self._keys.values() for tenant in state.regions.values()])

    def of(self, owner: Owner) -> Tenant:
        """Return the owner's cluster, after creating it if necessary. It may still be starting."""
        key = owner.key or self.options.default_key
        region = owner.region or self.options.region
        state = self._state(key)
        if region not in state.regions:
            if not _REGION.fullmatch(region):
                raise validation(f"{region[:80]!r} is not the name of a region, such as eu-central-1")
            if sum(not each.is_idle for each in self) >= CLUSTERS_MAX:
                raise validation(
                    f"The test server keeps tables for at most {CLUSTERS_MAX} pairs of access key and region. "
                    "Use one key for each worker, or reset a key when its tests are done."
                )
            state.regions[region] = Tenant(Owner(key, region), self.options, state.clock, state.prepare, self.replies)
        state.regions[region].is_idle = False
        return state.regions[region]

    async def reset(self, key: str, prepare: Prepare | None, spared: Collection[Tenant] = ()) -> None:
        """Clear or end all but the `spared` clusters. Later ones get their tables from `prepare`, and the real time."""
        ending: list[Tenant] = []
        for state in self._states(key):
            async with state.turn:
                # Reuse a cluster only if it needs no initial data, and its clock has not been advanced.
                may_keep = prepare is None and not state.clock.offset and len(list(self)) <= KEPT_CLUSTERS_MAX
                for region, tenant in list(state.regions.items()):
                    if tenant in spared:
                        continue
                    is_cleared = may_keep and await tenant.clear()
                    if not is_cleared:
                        ending.append(state.regions.pop(region))
                state.prepare = prepare
                if not state.regions:
                    state.clock = AdvancingClock()
        # Forget the keys that no longer differ from the template.
        self._keys = {name: state for name, state in self._keys.items() if state != self._later_keys}
        if ending:
            while ending:
                await ending.pop().close()
            gc.collect()  # a cluster is full of cycles, which the collector would leave for many resets

    async def close(self) -> None:
        """End all clusters, and remove their folders."""
        ending = list(self)
        self._keys = {}
        for tenant in ending:
            await tenant.close()

    async def advance_clock(self, key: str, seconds: float) -> float:
        """Move the clock forward, and return its new time."""
        for state in self._states(key):
            async with state.turn:
                regions = [await tenant.services() for tenant in list(state.regions.values())]
                try:
                    await advance_clock(state.clock, regions, seconds)
                except (ValueError, TimeoutError) as error:
                    raise validation(str(error)) from None
        return state.clock.wall()  # the last state is the key's own, or for all keys the template

    def _states(self, key: str) -> list[_KeyState]:
        return [self._state(key)] if key else [*self._keys.values(), self._later_keys]

    def _state(self, key: str) -> _KeyState:
        if key not in self._keys:
            if len(self._keys) >= KEYS_MAX:
                raise validation(f"The test server knows {KEYS_MAX} access keys; reset it.")
            self._keys[key] = _KeyState(self._later_keys.prepare, AdvancingClock(self._later_keys.clock.offset))
        return self._keys[key]
