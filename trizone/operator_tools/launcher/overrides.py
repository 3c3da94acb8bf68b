"""Applies the values of --set to a process's settings."""

import math
import re
from collections.abc import Mapping

from trizone.cluster.configuration import PREFIX, with_values
from trizone.cluster.settings import Settings, SettingsError
from trizone.errors import CommandError

_VARIABLE = re.compile(rf"The environment variable {PREFIX}(\w+)")
"""How the errors of `with_values` name a setting. Users of --set know it by its plain name."""


def overridden[S: Settings](settings: S, values: Mapping[str, str]) -> S:
    """Return the settings with the values of --set. Raises CommandError."""
    try:
        changed = with_values(settings, values)
    except SettingsError as error:
        text = _VARIABLE.sub(lambda found: found[1].lower(), str(error))
        raise CommandError(f"--set: {text}") from error
    for name in values:
        if getattr(changed, name, None) == math.inf:
            raise CommandError(f"--set: {name} has a wrong value: expected a finite number.")
    return changed
