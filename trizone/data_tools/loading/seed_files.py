"""The names of the files in which a data directory records how far its seed has come. The launcher reads them too."""

DONE_FILE = "seeded"
"""In the data directory, once a seed is completely loaded."""
BEGUN_FILE = "seeding.json"
"""What a seed that has not ended has done, by which the next start undoes it."""
SERVED_FILE = "seeding-served.json"
"""That file's name after a start without a seed: clients may have written to its tables, so none is deleted."""
