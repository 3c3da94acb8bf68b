"""Runs a test of a strict rule in both positions. tests/tidy/test_strict_rules.py requires one for each rule."""

import pytest

from trizone.dynamo.strict import StrictRule


def both_positions(*rules: StrictRule) -> pytest.MarkDecorator:
    """Run the test of these rules with the argument `strict` False, and then True. Fixtures can take it too."""
    assert rules
    return pytest.mark.parametrize("strict", [False, True], ids=["lenient", "strict"])
