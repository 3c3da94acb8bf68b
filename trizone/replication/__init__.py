"""Consensus on a log of bytes. Pure: no I/O, clock, own randomness or threads. Start at README.md."""
