"""What follows a table agrees with it after a forced recovery: its archive, jobs, other regions and triggers."""
