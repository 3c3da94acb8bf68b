"""What the container image adds to the command line."""
