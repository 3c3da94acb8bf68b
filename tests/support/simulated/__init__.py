"""Disks, machines, processes and an event loop on virtual time."""
