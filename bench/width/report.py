"""The lines of the two tables, which are printed as the cases end. Pure."""

from collections.abc import Sequence
from statistics import median

from bench.width.measuring import ROLES, Costs, Holds
from bench.width.trial import Case

HOLD_MAX_S = 0.020
"""No request within DynamoDB's limits should hold a loop for longer."""
_NAME_WIDTH = 27
_CELL_WIDTH = 13


def _line(name: str, cells: Sequence[object]) -> str:
    return f"{name:{_NAME_WIDTH}}" + "".join(f"{cell!s:>{_CELL_WIDTH}}" for cell in cells)


def _ratio(above: Sequence[float], below: Sequence[float], decimals: int) -> str:
    """Return the median of the ratios within each round. A divisor below the clock's resolution gives none."""
    ratios = [one / other for one, other in zip(above, below, strict=True) if other]
    return f"{median(ratios):,.{decimals}f}" if ratios else "-"


def costs_head(is_compared: bool) -> str:
    """Return the head of the table of CPU."""
    columns = ["for each", "sizes", "small µs", "large µs", "growth", "small/plain", "large/plain"]
    return _line("CPU", columns + (["small/old", "large/old"] if is_compared else []))


def costs_line(case: Case, costs: Costs) -> str:
    """Return a case's line. The figures of a case with one input stand in the columns of the small one."""

    def both(cells: list[str]) -> list[str]:
        return [*cells, "-"][:2]

    ours, *others = (list(by_size.values()) for by_size in costs.by_version.values())
    cells = [case.unit, "/".join(map(str, costs.sizes)) if case.size else "-"]
    cells += both([f"{1e6 * median(rounds):,.0f}" for rounds in ours])
    cells.append(_ratio(ours[-1], ours[0], 1) if case.size else "-")
    cells += both([_ratio(rounds, costs.plain, 1) for rounds in ours])
    for other in others:
        cells += both([_ratio(new, old, 2) for new, old in zip(ours, other, strict=True)])
    return _line(case.name, cells)


def holds_head(version: str) -> str:
    """Return the head of the table of the longest turns."""
    return f"{version}\n{_line('longest turn, ms', ROLES)}"


def holds_line(case: Case, holds: Holds) -> str:
    """Return a case's line, with the functions to blame if a turn was too long."""
    line = _line(case.name, [f"{1e3 * seconds:.0f}" if seconds else "-" for seconds in holds.by_role.values()])
    return f"{line}  too long: {holds.functions}" if max(holds.by_role.values()) > HOLD_MAX_S else line
