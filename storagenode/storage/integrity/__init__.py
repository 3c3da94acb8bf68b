"""The checks that keep a damaged store from giving wrong answers."""
