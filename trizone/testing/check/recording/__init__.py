"""Records a check's requests inside the test server, and injects the faults of its trials."""
