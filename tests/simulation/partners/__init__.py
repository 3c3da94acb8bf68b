"""Tests that two replicas never go on without a third that may alone have acknowledged writes."""
