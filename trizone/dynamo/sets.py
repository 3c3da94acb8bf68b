"""The order of the members of sets, and the operations that keep it.

A `kind` is "SS", "NS" or "BS". The operations take canonical lists of members, do not change them, and return such a
list. A few members are found in many by bisection, so that the others need neither a sort key nor a hash.
"""

from binascii import a2b_base64
from bisect import bisect_left
from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Any, Final

from trizone.dynamo import number

BISECTION_COST = 32
"""Finding one member by bisection takes as long as passing over this many."""

_SORT_KEYS: Final[dict[str, Callable[[str], Any]]] = {"SS": str, "NS": Decimal, "BS": a2b_base64}

KINDS: Final = frozenset(_SORT_KEYS)


def sorted_members(kind: str, members: Iterable[str]) -> list[str]:
    """Return the members in canonical order."""
    if kind == "NS":
        return number.ascending(members)
    # Code points sort as their UTF-8 bytes do.
    return sorted(members) if kind == "SS" else sorted(members, key=a2b_base64)


def place_of(kind: str, members: list[str], member: str) -> int:
    """Return how many of the members come before this one."""
    sort_key = _SORT_KEYS[kind]
    return bisect_left(members, sort_key(member), key=sort_key)


def union(kind: str, members: list[str], others: list[str]) -> list[str]:
    """Return the members of either set."""
    if not _are_few(others, members):
        return sorted_members(kind, members + difference(kind, others, members))
    result = members.copy()
    for member in reversed(others):
        place = place_of(kind, members, member)
        if not _is_at(members, place, member):
            result.insert(place, member)
    return result


def difference(kind: str, members: list[str], others: list[str]) -> list[str]:
    """Return the members that are not among the others."""
    if not _are_few(others, members):
        gone = set(others)
        return [member for member in members if member not in gone]
    result = members.copy()
    for member in reversed(others):
        place = place_of(kind, members, member)
        if _is_at(members, place, member):
            del result[place]
    return result


def intersection(kind: str, members: list[str], others: list[str]) -> list[str]:
    """Return the members of both sets."""
    if _are_few(others, members):
        return [member for member in others if _is_at(members, place_of(kind, members, member), member)]
    return list(filter(set(members).__contains__, others))


def _are_few(others: list[str], members: list[str]) -> bool:
    return len(others) * BISECTION_COST <= len(members)


def _is_at(members: list[str], place: int, member: str) -> bool:
    return place < len(members) and members[place] == member
