"""Takes one partition from empty to its split: python -m bench.gigabytes.life. Read `steps` first."""
