"""What a process needs of its machine: clock, randomness, disk, threads and tasks.

Services receive the clock, the randomness, the disk and the executor as arguments, so that tests and the simulation can
replace them. Every background loop runs under `Tasks`, so that none ends unnoticed.

Read clock.py, disk.py and tasks.py first.
"""
