"""The file formats of exports and imports. These modules work on bytes and streams, and open nothing."""
