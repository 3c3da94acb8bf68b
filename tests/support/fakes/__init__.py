"""Stand-ins for what surrounds the part under test."""
