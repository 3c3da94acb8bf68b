"""Tests of the design lab's model."""
