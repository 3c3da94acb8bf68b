"""The console, with real clusters, a real browser and real tools."""
