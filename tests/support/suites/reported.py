"""A suite for pytest and unittest, with one failure and one fault that nothing hits."""

import unittest

from moto import mock_aws
from shop import AT_IMPORT, charge, create

import trizone.suite


@mock_aws
class Orders(unittest.TestCase):
    def setUp(self):
        create()

    def test_fails(self):
        AT_IMPORT.scan(TableName="absent")

    def test_passes(self):
        trizone.suite.server().faults.throttle(operation="Query")
        assert charge() == 1
