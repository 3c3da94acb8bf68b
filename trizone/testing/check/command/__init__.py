"""Checks the tests of any command, for `trizone run --check`. A hook in Node.js reports the calling lines."""
