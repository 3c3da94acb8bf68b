"""Existing test suites of other libraries and languages."""
