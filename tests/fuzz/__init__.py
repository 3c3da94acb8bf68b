"""Fuzzing: arbitrary bytes against what reads untrusted input. `make fuzz SECONDS=600`."""
