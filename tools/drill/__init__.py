"""`make drill`: starts a cluster, breaks it under load, and gives a verdict. Read `steps` first.

A drill belongs to its folder, and touches only what was started for that folder. Each run first removes what the last
one left, so it does not matter where that one was interrupted.
"""
