"""Finds the cut that divides a partition's load, or the reason why there is none. Pure.

triggers.py asks this for each hot partition. A *cut* is the row key at which the right child of a split begins. A row
key starts with the hash of its partition key, and the items with one hash form a *collection*. So a cut of exactly
`HASH_SIZE` bytes lies between collections. With `whole_collections`, for tables with local indexes, only those count.

`Load` has (key, share of the load) pairs: `histogram` in key order, and `items` and `collections` hottest first. Its
`rising` is the share of the hottest collection's writes that go above all its earlier sort keys.
"""

from collections.abc import Iterator
from itertools import pairwise

from trizone.cluster.key_range import KeyRange
from trizone.cluster.load import Load
from trizone.dynamo.keys import HASH_SIZE

BALANCED_SHARE = 0.25
"""A cut between item collections is preferred if its lighter side gets this much of the load."""
USEFUL_SHARE = 0.1
"""A cut with this much on its lighter side still frees a hot key's neighbours."""
RISING_SHARE = 0.8
"""With this share of writes at the end of a collection, all future ones would go to the right child."""


def heat_cut(load: Load, keys: KeyRange, *, whole_collections: bool) -> bytes | None:
    """The cut that divides the load best, if both sides get a useful part of it."""
    cuts = [(share, cut) for share, cut in _cuts(load, whole_collections) if keys.can_cut(cut)]
    between = [(share, cut) for share, cut in cuts if len(cut) == HASH_SIZE and share >= BALANCED_SHARE]
    share, cut = max(between or cuts, default=(0.0, b""))
    return cut if share >= USEFUL_SHARE else None


def _cuts(load: Load, whole_collections: bool) -> Iterator[tuple[float, bytes]]:
    """Yield (the share of the lighter side, the cut) for each allowed cut between two bins of the histogram."""
    rising_collection = load.collections[0][0] if load.collections and load.rising >= RISING_SHARE else None
    below = 0.0
    for (previous, share), (key, _) in pairwise(load.histogram):
        below += share
        if not previous.startswith(collection := key[:HASH_SIZE]):
            yield min(below, 1 - below), collection
        elif not whole_collections and collection != rising_collection:
            yield min(below, 1 - below), key


def why_no_cut(load: Load, *, whole_collections: bool) -> str:
    """Names the hot key of a load that `heat_cut` cannot divide. Empty if the load has no sampled keys."""
    if not load.items or not load.collections:
        return ""
    (item, item_share), (collection, share) = load.items[0], load.collections[0]
    # Blame the item if it dominates, or if nothing forbids a cut inside the collection.
    if item_share > share / 2 or not (whole_collections or load.rising >= RISING_SHARE):
        return f"one item (key hash {item[:HASH_SIZE].hex()}) has {item_share:.0%} of the load"
    reason = "local indexes keep its items together" if whole_collections else "its sort keys only rise"
    return f"one partition key (hash {collection.hex()}) has {share:.0%} of the load, and {reason}"
