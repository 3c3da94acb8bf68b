"""The error of a failed compare-and-set on a catalog record."""

from trizone.dynamo.errors import ApiError


class Conflict(ApiError):  # noqa: N818
    """The record changed after the caller read it. The caller reads it again and retries; no client sees this."""

    TYPE = "Conflict"
    """Its `error_type` in auto-admin's replies."""

    def __init__(self, message: str) -> None:
        super().__init__(self.TYPE, message)
