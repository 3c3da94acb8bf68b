"""The keys of the archive's objects. Readers ignore every name that has another form.

A *history* is one cluster's folder in the archive, and `root` is its name. Each leader of auto-admin takes a *claim* on
that folder before it writes there, and numbers its objects. STEP counts how often it had renewed the claim.

EPOCH-VERSION-NUMBER-RANDOM-STEP   an object. The catalog's epoch and version with RANDOM identify the claim that
                                   wrote it. Release 0.2.0 wrote no RANDOM and STEP
TIME-CREATED-RANDOM                a backup's manifest: its moment, and the end of its ARN
TIME-NAME                          something that was retired at that time
"""

import re
from typing import Final, NamedTuple

CLUSTERS: Final = "clusters/"
OBJECT: Final = re.compile(r"[0-9a-f]{6}-[0-9a-f]{12}-[0-9a-f]{12}(-[0-9a-f]{8}-[0-9a-f]{8})?")
BACKUP: Final = re.compile(r"[0-9]{14}-[0-9]{14}-[0-9a-f]{8}")
CLUSTER_BACKUP: Final = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]{2,199}")
RETIRED: Final = re.compile(rf"[0-9]{{14}}-{CLUSTER_BACKUP.pattern}")
# The positions of the dashes before these parts in an object's name. A claim's name is EPOCH-VERSION-RANDOM.
_NUMBER_AT: Final = 19
_RANDOM_AT: Final = 32
_STEP_AT: Final = 41


class Retired(NamedTuple):
    """A former manifest, a deleted backup or a deleted cluster backup. It stays for the grace period."""

    time: int
    name: str

    @classmethod
    def parse(cls, text: str) -> Retired:
        """Parse a name that matches `RETIRED`."""
        time, _, name = text.partition("-")
        return cls(int(time), name)

    def __str__(self) -> str:
        return f"{self.time:014d}-{self.name}"


def root_prefix(root: str) -> str:
    """The start of the keys of one history."""
    return f"{CLUSTERS}{root}/"


def claim_name(at: tuple[int, int], random: bytes) -> str:
    """Return the name of a claim at this epoch and version of the catalog. `random` has four bytes."""
    return f"{at[0]:06x}-{at[1]:012x}-{random.hex()}"


def object_name(claim: str, number: int, step: int) -> str:
    """Return the name of the claim's object with this number. Names sort by claim, then by number."""
    return f"{claim[:_NUMBER_AT]}-{number:012x}{claim[_NUMBER_AT:]}-{step:08x}"


def claim_of(name: str) -> str:
    """The claim that wrote an object."""
    return name[:_NUMBER_AT] + name[_RANDOM_AT:_STEP_AT]


def step_of(name: str) -> int | None:
    """How often the claim had been renewed; None in a name of release 0.2.0."""
    return int(name[_STEP_AT + 1 :], 16) if len(name) > _STEP_AT else None


def backup_name(backup_id: str, time: int) -> str:
    """The name of the manifest of the backup with this record id and moment."""
    return f"{time:014d}-{backup_id.rpartition('/')[2]}"
