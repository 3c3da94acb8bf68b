"""What helps users to find the right command line: help, completion, and advice after errors."""
