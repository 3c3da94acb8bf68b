"""The test server: temporary clusters in one process, behind one port. See docs/using/test-server.md."""
