"""Runs a workload or a program through faults, and reports what it saw. See docs/using/scenarios.md.

Start at `experiment`, which watches a cluster and collects the checks around any steps. `runner` gives it a scenario's
`timeline` as the steps, and either the built-in `workload` or the user's `program` as the client.

A run changes only its own faults and tables, and its faults end with its `lease`. An undecided check is no pass.
"""
