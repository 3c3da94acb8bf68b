"""Short storms that aim at recovery, each with a few kinds of faults. Read `scenario.py` first.

The fault model: any process may crash, and any disk may be full or fail, but only one zone's disks are damaged, wiped
or restored. A zone keeps a fault only if the other two hold a majority and all data of each partition.
"""
