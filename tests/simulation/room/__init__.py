"""Tables that fill small disks, beside tables that must not notice."""
