"""What several suites share. Nothing here imports a suite."""
