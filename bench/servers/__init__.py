"""Real processes with the memory limits, volumes and links of cloud servers. Read `__main__.py` first.

Everything runs in mount and network namespaces of its own, from which no packet leaves.
"""
