"""Prints a table's hot keys."""

from __future__ import annotations

import json

import msgspec

from trizone.cluster.monitoring.hot_keys import HotKey, HotKeys
from trizone.errors import CommandError
from trizone.local.terminal import print_table


def print_hot_keys(found: list[HotKeys], table: str, *, as_json: bool) -> None:
    """Raises CommandError."""
    if not found:
        raise CommandError(f"There is no table {table!r}.", code=1)
    if as_json:
        print(json.dumps(msgspec.to_builtins(found), indent=2))
        return
    if not any(each.partition_keys for each in found):
        print(f"Table {table} has no recent requests.")
    for hot in found:
        _print_lists(f"index {hot.index}" if hot.index else f"table {table}", hot)


def _print_lists(owner: str, hot: HotKeys) -> None:
    total = hot.traffic_per_second or 1
    for title, keys in (("partition keys", hot.partition_keys), ("items", hot.items)):
        rows = [(f"{key.per_second:.1f}", f"{key.per_second / total:.0%}", key.partition, _text(key)) for key in keys]
        if rows:
            print(f"Most used {title} of {owner}")
            print_table(("traffic/s", "share", "partition", "key"), rows)
            print()
    for title, keys in (("partition keys", hot.throttled_partition_keys), ("items", hot.throttled_items)):
        if keys:
            print(f"Most throttled {title} of {owner}")
            print_table(
                ("events/s", "partition", "key"), [(f"{k.per_second:.2f}", k.partition, _text(k)) for k in keys]
            )
            print()


def _text(hot: HotKey) -> str:
    if hot.key is None:
        return "(start of a Scan)" if hot.scan_start else f"(no stored item; hash {hot.hash})"
    return ", ".join(f"{name}={value}" for name, typed in hot.key.items() for value in typed.values())
