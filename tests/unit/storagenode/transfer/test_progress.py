"""Only bytes count as the progress of a copy, and repeated downloads only where they get further."""

from trizone.storagenode.transfer.progress import DownloadProgress


def download(progress, now, size, total=1000):
    progress.began(total, now)
    progress.received(size, now + 1)


def test_a_copy_without_bytes_has_never_advanced():
    progress = DownloadProgress()
    progress.began(1000, 5)
    assert not progress.report(7, 6).HasField("idle_s")


def test_a_rate_limit_excuses_a_copy_until_it_has_paid_for_the_last_bytes():
    progress = DownloadProgress()
    download(progress, 0, 400)
    progress.moved(41)
    assert [progress.report(7, now).idle_s for now in (2, 40, 50)] == [0, 0, 9]
    assert progress.report(7, 40).bytes_per_second == 10


def test_a_third_download_advances_only_beyond_the_share_that_the_others_have_reached():
    progress = DownloadProgress()
    download(progress, 0, 600)
    download(progress, 10, 100)
    assert progress.report(7, 11).idle_s == 0
    download(progress, 20, 1200, total=2000)
    assert (progress.report(7, 21).idle_s, progress.moved_at) == (10, 21)
    progress.received(1, 30)
    assert progress.report(7, 30).idle_s == 0


def test_files_that_arrive_whole_and_are_thrown_away_are_no_progress():
    progress = DownloadProgress()
    for now in range(0, 50, 10):
        download(progress, now, 1000)
        progress.moved(now + 2)
    assert progress.report(7, 42).idle_s == 30
