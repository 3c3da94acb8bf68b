"""The catalog as every process sees it: its records and their wire form.

The catalog holds the tables, partitions, nodes, users and jobs. Only auto-admin changes it. A process's view, a
`Topology`, is immutable and versioned, and each update gives a new one. Its leaders and members are hints; the
partitions' logs are authoritative.

Read topology.py first.
"""
