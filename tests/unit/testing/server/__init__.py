"""The parts of the test server that need no cluster."""
