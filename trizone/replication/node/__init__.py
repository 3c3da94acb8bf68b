"""What all replicas of a node share: deadlines and the pace of elections."""
