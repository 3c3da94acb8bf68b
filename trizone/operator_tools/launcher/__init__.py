"""Starts, supervises and stops a cluster's processes on one machine, for `trizone up`, `stop` and `logs`.

Invariants of `trizone up`:

- The launcher only supervises. Each service reads its own settings file, which another supervisor can use as well.
- The services inherit the data directory's lock and die with the launcher, so two clusters never run on the same data.

Read `launcher.py` first. A cluster inside one process, as `trizone.Cluster` runs it, is in `trizone.testing.embedded`.
"""
