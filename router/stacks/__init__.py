"""Stacks: their state, the plans of their changes, and the execution of those."""
