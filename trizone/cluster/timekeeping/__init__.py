"""The agreed time of a region: the median of its zones' calendars, which each process keeps on its boot clock.

Wrong calendars in one zone never move it, and neither does a jump of the process's own. Leases and timeouts do not use
it. Start with `agreement.py`, and see docs/developing/time.md.
"""
