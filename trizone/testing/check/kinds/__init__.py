"""Has one module for each kind of finding, with an example, its faults, its verdict, its blame and its advice.

`registry.py` lists them, and `lost_reply.py` is the one to read first. Races need other reruns, and are in `races/`.

A rule gets a trial as a `Case`, in which `hit` is the first request that the fault has changed, `twins` are the same
request in two undisturbed runs, and `endings` say what the application returned or raised. It returns None if it finds
no bug. Its texts `dynamodb` and `code` complete the report's sentences "DynamoDB ..." and "The code ...", and nothing
decides by their wording.

"The call" is the test's call into the application, and `origin.call` is its id, or "" if unknown. `Case.has_changed`
says that the test has failed or has left other data, and `Case.new_paths()` has the parts of the call's result that
only the trial has, such as a page token.

A rule first needs evidence in the requests. It then looks for signs that the application has told its caller, which is
no bug. Where those cannot be seen, as without a hook in the tested process, a doubtful case stays unconfirmed.
"""
