"""Reads CloudFormation, SAM and Serverless templates, and resolves what their tables and triggers need.

Start at `stack.StackTemplate`, which gives the resources to deploy and their properties. It builds on:

    document.py                     parses YAML and JSON, and remembers the lines for error messages
    loops.py, sam.py, amplify.py    expand shorthand into plain resources
    intrinsics.py, names.py         evaluate functions such as Fn::Sub, and the names in them
    dependencies.py                 orders the resources

`files/` loads a project from disk, and joins its nested stacks with `nesting.py`. Nothing else here does I/O.
Planning a deployment is the job of `trizone.api.stacks`.
"""
