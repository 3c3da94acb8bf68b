"""Prints what a sick node costs clients, beside a killed one: `python -m tests.simulation.sick "disk hangs"`."""

import argparse
import gc
import math

from tests.simulation.faults.sickness import ROWS
from tests.simulation.sick.comparison import Load, Measurement, measure

_LINE = "{:<32} {:>7} {:>9} {:>9} {:>9} {:>9}"


def main() -> None:
    """Measure the rows that the command line names, and print a line for each."""
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.sick", description=__doc__)
    parser.add_argument("words", nargs="*", help=f"parts of the rows' names (default: all): {'; '.join(ROWS)}")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=Load.seconds, help="virtual seconds of each fault")
    parser.add_argument("--rate", type=float, default=Load.rate, help="puts a second, and as many reads")
    options = parser.parse_args()
    if unknown := [word for word in options.words if not any(word in row for row in ROWS)]:
        parser.error(f"no row is called {unknown[0]!r}")
    if (options.seconds - Load.grace_s) * options.rate < 1:
        parser.error(f"no request would count: the first {Load.grace_s:g} s do not")
    gc.freeze()
    rows = [row for row in ROWS if any(word in row for word in options.words or [""])]
    load = Load(options.seconds, rate=options.rate)
    print(f"From {load.grace_s:g} to {load.seconds:g} s after the fault began; times in ms.")
    print(_LINE.format("fault", "errors", "put p99", "read p99", "slowest", "x killed"))
    killed = measure("killed", options.seed, load)
    print(_line(killed, killed), flush=True)
    for row in rows:
        if row != "killed":
            print(_line(measure(row, options.seed, load), killed), flush=True)


def _line(found: Measurement, killed: Measurement) -> str:
    puts, reads = found.puts, found.reads
    times_s = (puts.p99_s, reads.p99_s, max(puts.seconds + reads.seconds))
    shown = ("failed" if math.isinf(each) else f"{1000 * each:.1f}" for each in times_s)
    ratio = max(puts.p99_s / killed.puts.p99_s, reads.p99_s / killed.reads.p99_s)
    return _LINE.format(found.row, found.errors, *shown, f"{ratio:.1f}")


if __name__ == "__main__":
    main()
