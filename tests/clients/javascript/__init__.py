"""Whole JavaScript test suites, run with their own runners."""
