"""Pure planners, which compare the catalog with the storage nodes' reports and decide what to change.

There is one module for each kind of work, such as replacing replicas, balancing them and placing leaders. The same
reports and time give the same plan, and a plan changes each partition at most once. autoadmin/executor.py commits it.

Read planner.py first, and then situation.py, the input of every planner.
"""
