"""Finds the operations of an API whose folder has one file for each."""

import pkgutil
from collections.abc import Mapping
from importlib import import_module

from trizone.cluster.runtime.imports import LazyMapping
from trizone.router.access.permissions import on_table
from trizone.router.core.api import OperationSpec, deferred


def specs_in(package: str) -> Mapping[str, OperationSpec]:
    """The `SPEC` of each module, by the operation's name: get_item.py is GetItem.

    A module with only a `plan` or a `handle` belongs to DynamoDB's control plane, and needs the permission on the table
    that it names.
    """
    modules = {
        found.name.title().replace("_", ""): f"{package}.{found.name}"
        for found in pkgutil.iter_modules(import_module(package).__path__)
    }

    def load(name: str) -> OperationSpec:
        module = import_module(modules[name])
        spec: OperationSpec | None = getattr(module, "SPEC", None)
        return spec or OperationSpec(getattr(module, "plan", None) or deferred(module.handle), on_table)

    return LazyMapping(modules, load)
