"""How a cluster behaves as its data grows: python -m bench.gigabytes. Read `steps` first."""
