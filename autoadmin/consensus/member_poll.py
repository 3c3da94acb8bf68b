"""Decides whether auto-admin's group has lost its majority, and which member then continues alone. Pure.

Only an operator's recovery acts on this (`autoadmin/recovery/calls.py`), because silence does not prove a loss.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from trizone.autoadmin.consensus.founding import MemberInfo
from trizone.replication.membership import UNKNOWN, Membership


@dataclass(frozen=True)
class MemberPoll:
    """What one member knows of all. `others` has each answer by address, or None for a silent member."""

    own: MemberInfo
    others: Mapping[str, MemberInfo | None]

    @property
    def answers(self) -> list[MemberInfo]:
        """The answers of all members that run, including this one."""
        return [self.own, *filter(None, self.others.values())]

    @property
    def present(self) -> set[int]:
        """The ids of the members that run."""
        return {each.replica for each in self.answers}

    @property
    def silent(self) -> tuple[str, ...]:
        """The addresses at which no member answers."""
        return tuple(address for address, answer in self.others.items() if answer is None)

    @property
    def membership(self) -> Membership:
        """The newest membership that any member knows."""
        known = (Membership.decode(each.membership) for each in self.answers if each.membership)
        return max((each for each in known if each.voters), key=lambda each: each.version, default=UNKNOWN)

    @property
    def can_elect(self) -> bool:
        """Whether the members that run can get a leader by themselves: as a majority, or by founding a group."""
        if not any(each.group for each in self.answers):
            return not self.silent
        return all(2 * len(self.present.intersection(voters)) > len(voters) for voters in self.membership.sets())

    @property
    def better_member(self) -> str:
        """The address of the member with the newest log, or "" if that is this one."""
        best = max(self.answers, key=lambda each: (each.last_epoch, each.last_position, bool(each.group), each.replica))
        return next((address for address, answer in self.others.items() if answer is best), "")
