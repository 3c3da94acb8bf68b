"""An unforeseen error stays with its replica or feed."""
