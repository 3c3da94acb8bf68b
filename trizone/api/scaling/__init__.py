"""Builds the names and ARNs of Application Auto Scaling, and validates its targets, policies and scheduled actions."""
