"""Which tables a node blames for its crowded disk."""

import pytest

from trizone.storagenode.space.growth import Ceiling, DiskBudget, GrowthJudge, StoreSize, budget_of

KB, MB, GB = 1 << 10, 1 << 20, 1 << 30
CROWDED = DiskBudget(needed=80 * MB, margin=16 * MB, slack=-1, allowance=4 * MB)
AMPLE = CROWDED._replace(slack=GB)


class Node:
    """Tables of one store each, measured once a second. A file never shrinks."""

    def __init__(self, ceilings=(), **sizes):
        self.judge, self.now = GrowthJudge(dict(ceilings)), 0
        self.sizes, self.files, self.unsettled = sizes, dict(sizes), set()
        self.step()

    def step(self, budget=CROWDED, times=1, **changes):
        for _ in range(times):
            for table, change in changes.items():
                self.sizes[table] += change
                self.files[table] = max(self.files[table], self.sizes[table])
            stores = [
                StoreSize(table, table, self.files[table], size, table not in self.unsettled, table == "ledger")
                for table, size in self.sizes.items()
            ]
            self.now += 1
            self.judge.observe(stores, budget, self.now - 1, self.now)
        return self.judge.blamed


def test_the_room_is_twice_the_largest_store():
    stores = [
        StoreSize(1, 1, 12 * GB, 10 * GB),
        StoreSize(2, 1, 9 * GB, 9 * GB),
        StoreSize(3, 2, 9 * MB, 8 * MB),
    ]
    assert budget_of(stores, free=50 * GB, log=0).needed == 20 * GB
    assert budget_of(stores, free=25 * GB, log=0).slack > 0 > budget_of(stores, free=24 * GB, log=0).slack
    assert budget_of(stores, free=24 * GB, log=0, keeps_room=False).slack > 0


def test_the_log_counts_as_room_until_it_takes_half_of_what_the_disk_can_spare():
    stores = [StoreSize(1, 1, 10 * GB, 10 * GB)]
    slacks = [budget_of(stores, free=(40 - log) * GB, log=log * GB).slack for log in (0, 10, 15)]
    assert slacks[0] == slacks[1] == slacks[2] + 5 * GB


def test_the_growing_table_is_blamed_and_not_the_largest_or_one_that_grew_before():
    node = Node(large=MB, small=MB)
    assert not node.step(AMPLE, 40, large=MB)
    assert not node.step(times=3, small=MB)
    assert node.step(small=MB) == {"small"}


def test_a_size_that_varies_is_no_growth():
    node = Node(busy=10 * MB)
    node.step(AMPLE, busy=5 * MB)
    for _ in range(20):
        assert not node.step(times=5, busy=-MB) | node.step(times=5, busy=MB)


def test_a_slow_table_is_spared_beside_a_fast_one_and_after_it_but_not_alone():
    node = Node(fast=MB, slow=MB)
    assert node.step(times=4, fast=MB, slow=100 * KB) == {"fast"}
    assert node.step(times=1000, slow=100 * KB) == {"fast"}
    assert Node(slow=MB).step(times=50, slow=100 * KB) == {"slow"}


@pytest.mark.parametrize("count", [1, 100])
def test_later_tables_that_together_are_as_fast_are_blamed_too(count):
    names = [f"table{number}" for number in range(count)]
    node = Node(first=MB, **dict.fromkeys(names, MB))
    assert node.step(times=4, first=MB) == {"first"}
    assert node.step(times=9, **dict.fromkeys(names, MB // 2 // count)) == {"first", *names}


def test_deletes_end_the_blame_until_the_table_has_its_former_size():
    node = Node(table=40 * MB)
    assert node.step(times=4, table=MB)
    assert node.step(table=-MB), "a little is not enough"
    assert not node.step(table=-33 * MB)
    assert not node.step(times=29, table=MB)
    assert node.step(table=MB)


def test_a_ceiling_goes_with_its_table_or_once_there_is_clearly_room():
    node = Node(one=MB, two=MB)
    assert node.step(times=4, one=MB, two=MB) == {"one", "two"}
    del node.sizes["one"]
    assert node.step(CROWDED._replace(slack=MB)) == {"two"}
    assert not node.step(AMPLE)
    assert not node.judge.ceilings


def test_a_rebuild_neither_causes_nor_ends_a_blame():
    node = Node({"blamed": Ceiling(9 * MB, MB)}, blamed=10 * MB, other=10 * MB)
    node.unsettled = {"blamed", "other"}
    assert node.step(CROWDED._replace(slack=40 * MB), blamed=-10 * MB, other=-10 * MB) == {"blamed"}
    assert node.step(times=9, blamed=MB, other=5 * MB) == {"blamed"}
    node.unsettled = set()
    assert node.step(blamed=MB, other=5 * MB) == {"blamed"}


def test_a_ceiling_of_a_table_that_cannot_be_measured_goes_once_the_slack_covers_it_and_holds_no_other():
    node = Node({"halted": Ceiling(9 * MB, MB), "other": Ceiling(9 * MB, MB)}, halted=10 * MB, other=10 * MB)
    node.unsettled = {"halted"}
    assert node.step(CROWDED._replace(slack=40 * MB), halted=-10 * MB) == {"halted"}
    assert not node.step(AMPLE)


def test_once_the_margin_is_used_up_a_slow_table_is_blamed_but_not_a_steady_one():
    node = Node(fast=MB, slow=MB, steady=MB)
    assert node.step(times=4, fast=MB) == {"fast"}
    used_up = CROWDED._replace(slack=-CROWDED.margin - 1)
    assert node.step(used_up, 200, slow=50 * KB) == {"fast"}, "it has not used up the margin itself"
    for change in (50 * KB, -50 * KB) * 150:
        node.step(used_up, slow=50 * KB, steady=change)
    assert node.judge.blamed == {"fast", "slow"}


def test_the_ledger_is_blamed_only_if_it_grows_on_after_the_tables_have_stopped():
    node = Node(table=MB, ledger=MB)
    assert node.step(times=20, table=MB // 4, ledger=MB) == {"table"}
    assert node.step(times=9, ledger=MB) == {"table", "ledger"}
