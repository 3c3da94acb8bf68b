"""Runs a program through a timeline of faults, and reports what it saw. See docs/using/scenarios.md.

Start at `runner.run_scenario`. The program reaches a temporary cluster through `proxy`, which records each request.
`durability` and `verdicts` judge that record afterwards.
"""
