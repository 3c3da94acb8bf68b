"""The command line of `trizone design`, which estimates a data model's costs and finds its problems.

`commands` defines the options. `drafting` runs `init` on the tables from `sources`, `checking` runs `check`, and
`advising` runs `advise`. `printing` prints the reports. The analysis itself is in `trizone.data_tools.design`.
"""
