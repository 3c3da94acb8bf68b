"""Evaluates writes on the leader, once each."""
