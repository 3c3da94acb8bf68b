"""Runs a workload or a program through faults, and reports what it saw. See docs/using/scenarios.md.

Start at `experiment`, which watches a cluster while faults are injected, and collects the checks. `runner` uses it to
play a scenario's `timeline` of faults, with the built-in `workload` or the user's `program` as the client. `checkers`
holds the consistency checks, `library` the shipped scenarios, and `report` the output.

A run changes only its own faults and tables, and its faults end with its `lease`. An undecided check does not pass.
"""
