"""Judges what clients asked and heard. The built-in workload, the simulation and the chaos tests share these checkers.

They do no I/O. A write without a clear answer may take effect at any later time, or never. Start at `history`.
"""
