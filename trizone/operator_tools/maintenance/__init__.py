"""Decides whether processes may stop, decommissions storage nodes, and follows an upgrade.

Every decision comes from a fresh survey, and a missing answer counts against the action. The checks use only what
the previous release reports too, so they work during an upgrade. Start with `facts`.
"""
