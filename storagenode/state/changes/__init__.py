"""A partition's change rows: their readers, and what each of them reads."""
