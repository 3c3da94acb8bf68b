"""Patches with which the service stamps its late writes anew. Both the stories and the random runs must find them."""

from tests.support.mutants.patches import edited, replaced
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.state.partition import PartitionMachine

STAMPS_AN_EXPIRY = edited(PartitionMachine, "expire", "if is_global(self.schema):", "if False:")
STAMPS_A_COMMIT = replaced(WriteHandler, "_keeps_stamps", lambda _: False)
