"""The clients through which processes ask auto-admin and storage nodes for their state."""
