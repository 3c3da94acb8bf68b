"""The former place of these functions, for the modules that still import them from here."""

from __future__ import annotations

from trizone.dynamo.definition.members import definition_of, index_of, used_attributes

__all__ = ["definition_of", "index_of", "used_attributes"]
