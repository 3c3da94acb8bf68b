"""Each benchmark runs once at a tiny size. Its figures mean nothing there, so its targets are not judged."""
