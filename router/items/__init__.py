"""What the operations on items share."""
