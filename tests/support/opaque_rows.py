"""For tests of a store as a sorted map, whose values are arbitrary bytes without checksums."""

import pytest


@pytest.fixture(autouse=True, scope="module")
def opaque_rows():
    """Importing this fixture keeps reads from taking such a neighbour for a damaged row."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("trizone.storagenode.storage.lmdb_store.verify_row", lambda _key, _value: None)
        yield
