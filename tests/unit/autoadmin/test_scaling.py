"""Target tracking and warm throughput, minute by minute."""

import pytest
from msgspec.structs import replace

from tests.support.samples.autoadmin import create, nodes, sample_catalog, sample_table
from trizone.autoadmin.catalog import left_targets
from trizone.autoadmin.catalog.changes import with_active_tables, without_table
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.scaling import PeakTracker, with_scaled_tables
from trizone.cluster.catalog.scaling_activities import ACTIVITIES, LEFT_TARGETS
from trizone.dynamo.table import ScalableTarget, ScalingDimension, ScalingPolicy, Throughput

POLICY = ScalingPolicy("writes", 70.0, 0)
TARGET = ScalableTarget(ScalingDimension("Write"), 5, 500, 0, 0, POLICY)
UNITS = Throughput(100, 100)


def catalog_with(**members):
    catalog = create(sample_catalog(nodes()), replace(sample_table(), **members))
    return catalog.after(with_active_tables(catalog, [1]))


def scaled(consumed, *targets, units=UNITS, billing="PROVISIONED", created=0):
    """The catalog after these minutes of reads and writes."""
    catalog, minutes = catalog_with(billing=billing, throughput=units, scaling=targets, created=created), []
    for rate in consumed:
        minutes.append((rate, rate))
        if change := with_scaled_tables(catalog, "here", lambda _: minutes, 60.0 * len(minutes)):
            catalog = catalog.after(change)
    return catalog


@pytest.mark.parametrize(
    ("consumed", "target", "units"),
    [
        ([140, 70, 140], {}, 100),
        ([80, 140], {}, 200),
        ([900, 900], {}, 500),
        ([35] * 14, {}, 100),
        ([35] * 15, {}, 50),
        ([50] * 30, {}, 100),
        ([0] * 15, {}, 5),
        ([0] * 15, {"policy": replace(POLICY, utilization=10.0)}, 5),
        ([0] * 15, {"policy": replace(POLICY, disable_scale_in=True)}, 100),
        ([0] * 15, {"scale_in_suspended": True}, 100),
        ([140] * 2, {"scale_out_suspended": True}, 100),
        ([140] * 2 + [280], {"policy": replace(POLICY, scale_out_cooldown=300)}, 200),
        ([140] * 2 + [280] * 2, {"policy": replace(POLICY, scale_out_cooldown=300)}, 400),
        ([35] * 15 + [7] * 15, {"policy": replace(POLICY, scale_in_cooldown=9000)}, 50),
        ([35] * 15 + [70] * 2 + [7] * 15, {"policy": replace(POLICY, scale_in_cooldown=9000)}, 10),
        ([0], {"minimum": 150, "policy": None}, 150),
    ],
)
def test_units_follow_consumption(consumed, target, units):
    throughput = scaled(consumed, replace(TARGET, **target)).topology.table(1).throughput
    assert (throughput.read, throughput.write) == (100, units)


@pytest.mark.parametrize(("minutes", "units"), [(60, 100), (61, 5)])
def test_the_fifth_decrease_of_a_day_waits_an_hour(minutes, units):
    used = Throughput(100, 100, last_decrease=60, decreases_today=4)
    assert scaled([0] * minutes, TARGET, units=used).topology.table(1).throughput.write == units


@pytest.mark.parametrize(("minutes", "units"), [(15, 1), (16, 5)])
def test_units_set_outside_the_bounds_stay_for_a_while(minutes, units):
    assert scaled([0] * minutes, TARGET, units=Throughput(1, 1, 0, 60)).topology.table(1).throughput.write == units


@pytest.mark.parametrize(("region", "read"), [("here", 5), ("there", 100)])
def test_both_directions_share_one_decrease_and_keep_the_warm_throughput(region, read):
    table = scaled([0] * 15, TARGET, replace(TARGET, dimension=ScalingDimension("Read", "", region))).topology.table(1)
    assert table.throughput == Throughput(read, 5, last_decrease=900, decreases_today=1)
    assert (table.warm_read, table.warm_write, table.settings_changed) == (100, 100, 0)


def test_targets_rest_while_the_table_is_on_demand():
    assert scaled([99] * 3, TARGET, units=Throughput(), billing="PAY_PER_REQUEST").topology.records == {}


@pytest.mark.parametrize(("minutes", "units"), [(15, 1), (16, 5)])
def test_a_target_from_before_its_table_leaves_the_first_units_for_a_while(minutes, units):
    table = scaled([0] * minutes, TARGET, units=Throughput(1, 1), created=60).topology.table(1)
    assert table.throughput.write == units


@pytest.mark.parametrize("limit", ["NAMES_MAX", "BYTES_MAX"])
def test_only_the_newest_left_targets_are_kept(limit, monkeypatch):
    catalog = catalog_with(scaling=(TARGET,))
    for name in ("older", "newer"):
        catalog = catalog.after(with_records(catalog, LEFT_TARGETS, {name: (TARGET,)}))
    size = len(catalog.topology.records[LEFT_TARGETS.name]["newer"].body)
    monkeypatch.setattr(left_targets, limit, 2 if limit == "NAMES_MAX" else size)
    change = left_targets.with_left_targets(catalog, without_table(catalog, "orders"), "orders", None, "here")
    assert LEFT_TARGETS.all(catalog.after(change).topology.records) == {"newer": (TARGET,), "orders": (TARGET,)}


def test_activities_go_with_their_table():
    catalog = scaled([140, 140], TARGET)
    ((activity,),) = ACTIVITIES.all(catalog.topology.records).values()
    assert (activity.before, activity.after, activity.policy) == (100, 200, "writes")
    catalog = catalog.after(without_table(catalog, "orders"))
    assert catalog.after(with_scaled_tables(catalog, "here", lambda _: [], 999)).topology.records == {}


@pytest.mark.parametrize(
    ("throttling", "peak", "warm"), [("on", 3_000, 6_000), ("on", 2_000, 0), ("on", 30_000, 40_000), ("off", 3_000, 0)]
)
def test_warm_throughput_doubles_a_peak_after_the_delay(throttling, peak, warm):
    catalog, tracker = catalog_with(billing="PAY_PER_REQUEST", throttling=throttling), PeakTracker(1_800)
    *early, due = (tracker.change(catalog, lambda _: (0, peak), now) for now in (0, 1_799, 1_800))
    assert early == [None, None]
    assert (catalog.after(due) if due else catalog).topology.table(1).warm_write == warm
