"""Faults that users inject: their description, and the part of each process that enforces them."""
