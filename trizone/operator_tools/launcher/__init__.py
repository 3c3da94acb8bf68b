"""Starts a cluster on one machine: as processes for `trizone up`, or on one event loop for `trizone.Cluster`.

Invariants of `trizone up`:

- The launcher only supervises. Each service reads its own settings file, which another supervisor can use as well.
- The services inherit the data directory's lock and die with the launcher, so two clusters never run on the same data.

Read `launcher.py` first for processes, and `services.py` for one event loop.
"""
