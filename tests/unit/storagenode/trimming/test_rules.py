"""The bound of a node's log."""

from trizone.storagenode.trimming.rules import KEEP_FOR_LIVE, adapted_bound


def test_the_bound_follows_the_data_within_the_disk_and_falls_no_faster_than_the_log():
    assert adapted_bound(8, 8, log_bytes=1, stored_bytes=1, free_bytes=1000) == 8
    assert adapted_bound(8, 8, log_bytes=4, stored_bytes=100, free_bytes=1000) == 300
    assert adapted_bound(8, 300, log_bytes=20, stored_bytes=100, free_bytes=30) == 50
    assert KEEP_FOR_LIVE * adapted_bound(8, 300, log_bytes=100, stored_bytes=0, free_bytes=1000) > 100
    assert adapted_bound(8, 150, log_bytes=200, stored_bytes=0, free_bytes=1000) == 150
    assert adapted_bound(8, 300, log_bytes=100, stored_bytes=100, free_bytes=10) == 110
    assert adapted_bound(8, 300, log_bytes=100, stored_bytes=100, free_bytes=-200) == 8
