"""The design lab's example of write sharding: counting the likes of one popular post.

Spreading the counter over several keys (*shards*) spreads its writes, but reading the total takes a request for each.
`counter_outcome` predicts both effects from a design document, as `trizone design check` does. Nothing is sent to a
cluster.
"""

from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

from trizone.console.lab.inputs import NumberInput
from trizone.console.lab.outcomes import CACHED, LoadView, checked, write_loads
from trizone.console.model.actions import Json

LIKES: Final = NumberInput("Likes a second", 1, 1_000_000, is_whole=True)
# Example counts of likes for four shards. Any other number of shards divides the same total evenly.
_FOUR_SHARDS: Final = (2_410, 2_533, 2_488, 2_568)
_READ: Final = "Count the likes"


@dataclass(frozen=True)
class CounterChoice:
    """The user's number of shards and likes a second. With one shard, the key has no suffix."""

    shards: int = 1
    rate: int = 1_500

    def document(self, name: str = "posts") -> Json:
        """Return the design document (the parsed form of a design file) for a table of this name."""
        total, shards = sum(_FOUR_SHARDS), self.shards
        likes = _FOUR_SHARDS if shards == len(_FOUR_SHARDS) else [(total + each) // shards for each in range(shards)]
        key = "POST#001#{shard}" if shards > 1 else "POST#001"
        counter = {
            "items": [{"shard": shard, "likes": count} for shard, count in enumerate(likes)],
            "attributes": {"shard": {"shards": shards, "stored": False}, "PK": key},
        }
        patterns = {
            "Like the post": {"update": "counter", "set": ["likes"], "per_second": self.rate},
            _READ: {"read": "counter", "expect": shards, "per_second": 100},
        }
        return {"tables": {name: {"partition_key": "PK"}}, "entities": {"counter": counter}, "patterns": patterns}


class CounterOutcome(NamedTuple):
    """The predicted write load and the likes by key. `requests` and `read_units` are the cost of reading the total."""

    load: LoadView
    likes: dict[str, int]
    requests: float
    read_units: float


@lru_cache(maxsize=CACHED)
def counter_outcome(choice: CounterChoice) -> CounterOutcome:
    """Predict the load and the cost of reading for this choice. Blocks."""
    prediction, report = checked(choice.document())
    likes = {each.item["PK"]["S"]: int(each.item["likes"]["N"]) for each in prediction.sample.items["counter"]}
    read = next(each for each in report.patterns if each.name == _READ)
    return CounterOutcome(write_loads(report)[0], likes, read.requests, sum(read.read_units.values()))
