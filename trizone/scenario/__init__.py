"""Runs a program through a timeline of faults, and reports what it saw. See docs/using/scenarios.md."""
