"""The test server, and existing suites that run on it."""
