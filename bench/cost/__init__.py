"""A benchmark that counts what each request costs, and repeats exactly. Read `measuring.py` first.

No count may depend on the machine: its load, cores, paths, ports, environment or file system. Only `measuring.py` and
`cluster.py` import Trizone, in a child process, so that the same benchmark can measure any checkout.
"""
