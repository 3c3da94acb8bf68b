"""What a node that runs badly costs clients, compared with a dead one. Read comparison.py first."""
