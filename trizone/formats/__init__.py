"""The file formats of exports and imports. These modules work on bytes and streams, and open nothing.

Start at `reader.read_rows`, which turns a file of any format into the `FileRow`s of `rows`. Bad content gives a row
with an error, never an exception, and the size of each record is bounded.
"""
