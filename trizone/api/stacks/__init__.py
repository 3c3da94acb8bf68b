"""Models CloudFormation stacks, plans their changes and stores their records. `router/stacks/` carries the plans out.

Read `model.py` first, then `planning.py`. `provider.py` has the interface that each type of resource implements.
"""
