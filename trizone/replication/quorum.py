"""Computes majorities of a Raft group's voters, for commits, leases and elections.

During a change of voters the membership is *joint*, and needs a majority of both the old and the new set.
"""

from collections.abc import Callable, Container

from trizone.replication.membership import Membership


def reached_by_majority[Number: (int, float)](membership: Membership, value_of: Callable[[int], Number]) -> Number:
    """Return the greatest value that a majority of each set of voters has reached or exceeded.

    `value_of` gives a voter's value. For match positions, the result is the last position that a majority holds.
    """
    if not membership.old_voters:
        return _reached(membership.voters, value_of)
    return min(_reached(voters, value_of) for voters in membership.sets())


def is_majority(membership: Membership, replicas: Container[int]) -> bool:
    """Return whether `replicas` holds a majority of the voters of each set."""
    return all(2 * sum(voter in replicas for voter in voters) > len(voters) for voters in membership.sets())


def _reached[Number: (int, float)](voters: tuple[int, ...], value_of: Callable[[int], Number]) -> Number:
    """Return the lower median of the voters' values, which is the greatest that more than half have reached."""
    values = sorted(map(value_of, voters))
    return values[(len(values) - 1) // 2]
