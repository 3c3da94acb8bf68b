"""An event source mapping: which stream goes to which function, and how."""

from typing import Final, Literal

import msgspec

UNLIMITED: Final = -1


class EventSourceMapping(msgspec.Struct, frozen=True, omit_defaults=True):
    """A trigger as the catalog stores it, with the options and defaults of Lambda's CreateEventSourceMapping."""

    uuid: str
    stream_arn: str
    function_arn: str
    starting_position: Literal["TRIM_HORIZON", "LATEST"] = "LATEST"
    modified: float = 0.0  # seconds since the epoch
    enabled: bool = True
    local: bool = False
    """If set, the cluster does not run it. `trizone trigger run` or a test does, which has the function's code."""
    batch_size: int = 100
    batching_window_s: int = 0
    parallelization: int = 1
    retries_max: int = UNLIMITED
    record_age_max_s: int = UNLIMITED
    bisect: bool = False
    reports_item_failures: bool = False
    tumbling_window_s: int = 0
    filters: tuple[str, ...] = ()
    """Patterns, of which one must match."""
    on_failure: str = ""
    """The failure destination. It is only shown: failure records are kept in the progress table."""
    tags: tuple[tuple[str, str], ...] = ()

    def delivers_like(self, other: EventSourceMapping) -> bool:
        """Return whether the two mappings differ only in fields that do not affect delivery."""
        return (
            msgspec.structs.replace(other, modified=self.modified, tags=self.tags, on_failure=self.on_failure) == self
        )

    @property
    def function_name(self) -> str:
        """The function's name, with its version or alias if it has one."""
        return self.function_arn.split(":", 6)[-1]

    @property
    def table_name(self) -> str:
        """The table that has or had the stream."""
        return self.stream_arn.split("/")[1]
