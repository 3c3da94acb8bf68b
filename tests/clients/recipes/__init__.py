"""Programs that follow docs/using/recipes.md, one for each application. Read `recipe.py` first.

test_recipes.py runs each in an empty folder and in namespaces of its own. Their network has only loopback, so the
page's ports are free, and all processes end with the program.
"""
