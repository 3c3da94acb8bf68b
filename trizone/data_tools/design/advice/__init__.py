"""Reports how an application's real requests use their tables, for `trizone design advise`.

`observation` adds up the requests that routers have seen, and `advice` turns the sums into a report.
"""
