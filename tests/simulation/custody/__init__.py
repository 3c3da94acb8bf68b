"""Events that could cost a large store its only copy, on all three nodes at once, with a power cut at each step."""
