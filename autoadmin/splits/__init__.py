"""Decides when partitions split, orders the splits and records their results."""
