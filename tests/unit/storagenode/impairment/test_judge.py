"""When a node's measurements impair it, and when it returns."""

import pytest

from trizone.cluster.impairments import Impairment
from trizone.storagenode.impairment.judge import Examination, Judge
from trizone.storagenode.impairment.signs import PeerState, Signs

WELL = Signs(late_share=0.02, disk_s=0.002, round_trip_s=0.001)
SLOW_DISK = WELL._replace(disk_s=0.2)
FAST_PEERS = (PeerState("a", WELL), PeerState("c", WELL))


class Patient:
    """A node in zone b, which is examined twice a second."""

    def __init__(self, impaired_after_s=3.0):
        self.judge, self.now = Judge("b", impaired_after_s), 100.0

    def shows(self, signs, seconds, peers=FAST_PEERS, cpu_share=0.0, disk_busy_s=0.0):
        for _ in range(round(2 * seconds)):
            self.now += 0.5
            found = Examination(signs, signs.without_own_work(cpu_share, 0.05), disk_busy_s)
            self.judge.examine(found, peers, self.now)
        return self.judge.reason

    def seconds_until_it_returns(self):
        began = self.now
        while self.shows(WELL, 0.5):
            assert self.now - began < 1000
        return self.now - began


@pytest.mark.parametrize(
    ("signs", "reason", "figure"),
    [
        (SLOW_DISK, Impairment.SLOW_DISK, "200 ms, and 2 ms"),
        (WELL._replace(round_trip_s=0.1), Impairment.SLOW_NETWORK, "100 ms, and 1 ms"),
        (Signs(0.9, 0.45, 0.45), Impairment.SLOW_PROCESS, "90% of the time"),  # its flushes and beats only seem slow
    ],
)
def test_an_outlier_is_impaired_once_that_has_lasted(signs, reason, figure):
    patient = Patient()
    assert patient.shows(signs, 3) is None
    assert patient.shows(signs, 0.5) is reason
    assert figure in patient.judge.detail


def test_short_bouts_do_not_add_up():
    patient = Patient()
    assert {patient.shows(signs, 2.5) for _ in range(20) for signs in (SLOW_DISK, WELL)} == {None}


def peers(**by_zone):
    return [PeerState(zone, signs) for zone, nodes in by_zone.items() for signs in nodes]


@pytest.mark.parametrize(
    ("signs", "others", "cpu_share"),
    [
        pytest.param(SLOW_DISK, peers(a=[SLOW_DISK], c=[SLOW_DISK]), 0, id="three slow disks"),
        pytest.param(SLOW_DISK, peers(a=[SLOW_DISK], c=[WELL]), 0, id="two slow disks"),
        pytest.param(SLOW_DISK, peers(a=[SLOW_DISK, WELL, WELL], c=[SLOW_DISK, WELL, WELL]), 0, id="a hot partition"),
        pytest.param(SLOW_DISK, [], 0, id="nobody to compare with"),
        pytest.param(WELL._replace(disk_s=0.03), FAST_PEERS, 0, id="slower, but fast enough"),
        pytest.param(Signs(0.8, 0.5, 0.5), FAST_PEERS, 1.0, id="busy on its own core"),
        pytest.param(Signs(0.8, 0.5, 0.5), FAST_PEERS, 0.3, id="busy on a shared core"),
        pytest.param(WELL._replace(disk_s=0.12), FAST_PEERS, 1.0, id="its log waits for the interpreter"),
    ],
)
def test_nothing_is_impaired(signs, others, cpu_share):
    assert Patient().shows(signs, 60, others, cpu_share) is None


def test_one_more_slow_node_in_a_large_cluster_hides_nothing():
    assert Patient().shows(SLOW_DISK, 4, peers(a=[SLOW_DISK, WELL], c=[WELL, WELL])) is Impairment.SLOW_DISK


def test_without_a_time_only_a_hung_disk_impairs():
    patient = Patient(impaired_after_s=0)
    assert patient.shows(SLOW_DISK, 60) is None
    assert patient.shows(SLOW_DISK, 1, (), disk_busy_s=10) is Impairment.HUNG_DISK


def test_a_disk_that_answers_again_no_longer_counts_as_hung_during_its_probation():
    patient = Patient()
    patient.shows(SLOW_DISK, 1, disk_busy_s=50)  # the first examination alone could follow a suspension
    assert (patient.judge.hung_s, patient.judge.probation_left_s(patient.now)) == (50, 0)
    assert patient.shows(WELL, 2) is Impairment.HUNG_DISK
    assert (patient.judge.hung_s, patient.judge.probation_left_s(patient.now)) == (0, 8)


def test_a_process_that_wakes_in_the_middle_of_a_flush_has_no_hung_disk():
    assert Patient().shows(WELL._replace(disk_s=50), 0.5, disk_busy_s=50) is None


def test_a_disk_stays_hung_while_its_answers_come_late():
    patient = Patient()
    patient.shows(WELL._replace(disk_s=15), 1, disk_busy_s=15)
    patient.shows(WELL._replace(disk_s=15), 5, disk_busy_s=1)
    assert patient.judge.hung_s == 20


def test_each_relapse_doubles_the_probation_until_half_an_hour_has_passed():
    patient, probations = Patient(), []
    for calm_s in (0, 0, 0, 0, 0, 0, 0, 1799, 0):
        patient.shows(SLOW_DISK, 4)
        probations.append(patient.seconds_until_it_returns())
        patient.shows(WELL, calm_s)
    assert probations == [10, 20, 40, 80, 160, 320, 640, 640, 10]


def test_a_node_near_the_limit_stays_impaired():
    patient = Patient()
    patient.shows(SLOW_DISK, 4)
    three_times_faster = WELL._replace(disk_s=0.066)
    assert patient.shows(SLOW_DISK, 60, peers(a=[three_times_faster], c=[three_times_faster])) is Impairment.SLOW_DISK


def with_sick(zone, **state):
    return [peer._replace(**state) if peer.zone == zone else peer for peer in FAST_PEERS]


@pytest.mark.parametrize(
    ("others", "reason"),
    [
        (with_sick("a", impairment="slow-process"), None),
        (with_sick("c", impairment="slow-network"), None),
        (with_sick("a", outlier_s=0.5), None),
        (with_sick("c", outlier_s=9.0), Impairment.SLOW_DISK),
        (with_sick("a", impairment="hung-disk"), Impairment.SLOW_DISK),
    ],
)
def test_only_one_zone_is_impaired_for_slowness(others, reason):
    assert Patient().shows(SLOW_DISK, 30, others) is reason


@pytest.mark.parametrize(("zone", "reason"), [("a", None), ("c", Impairment.SLOW_DISK)])
def test_of_two_zones_that_were_impaired_together_the_first_stays(zone, reason):
    patient = Patient()
    patient.shows(SLOW_DISK, 4)
    assert patient.shows(SLOW_DISK, 5, with_sick(zone, impairment="slow-process")) is reason


@pytest.mark.parametrize("disk_busy_s", [0, 20], ids=["slow", "hung"])
def test_a_probation_ends_early_for_a_zone_that_is_sick_now(disk_busy_s):
    patient = Patient()
    patient.shows(SLOW_DISK, 4, disk_busy_s=disk_busy_s)
    assert patient.shows(WELL, 4, with_sick("c", outlier_s=1.0)) is not None
    assert patient.shows(WELL, 0.5, with_sick("c", outlier_s=3.0)) is None
