"""Names the files of a node's folder that can hold keys, attributes or definitions, and that the kernel must encrypt.

The patterns match only what the node itself has made, and not an operator's copies beside it.
"""

from typing import Final

SMALL_FILES: Final = ("catalog", "health")
"""The node replaces each of these as a whole."""
_STORE: Final = "-".join(2 * [16 * "[0-9a-f]"])
CONTENTS: Final = (
    *SMALL_FILES,
    *(f"{name}.new" for name in SMALL_FILES),
    "log/*.spare",
    "log/*.segment",
    # In the order in which a store passes through them, so that a search does not miss one that moves meanwhile.
    f"partitions.staged/{_STORE}-*/*",
    f"partitions.next/{_STORE}-*/*",
    f"partitions/{_STORE}/*",
    f"trash/{_STORE}*.[0-9]*/*",
)
