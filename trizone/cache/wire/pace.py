"""Divides the conversion of items into steps (`cluster/runtime/steps.py`), by counting their values. Pure."""

STEP_VALUES = 512
"""So many values take about a millisecond to decode or encode."""
CONTAINER_VALUES = 3
"""An item, map or list counts as so many values, besides its own."""


class Pace:
    """Counts the values of one or more conversions."""

    def __init__(self) -> None:
        self._left = STEP_VALUES

    def is_due(self, values: int = 1) -> bool:
        """Count so many values, and return whether the step should end."""
        self._left -= values
        if self._left > 0:
            return False
        self._left = STEP_VALUES
        return True
