"""Predicts what a data model will read, write and cost, and which keys will be hot, for `trizone design`.

A *design* has tables, *entities* (kinds of items, with rules for their values) and *patterns* (the application's reads
and writes, with their rates). It is checked in these steps:

    file/          parses the design file into the types of `model`
    sample         generates items that represent those in production
    prediction     runs each pattern on the sample, and scales the result up
    cluster_runs   verifies the prediction on a real cluster
    report         adds costs and warnings
    load           runs an optional load test

`drafts/` writes a first design for existing tables. `advice/` makes the same report from observed requests.
"""
