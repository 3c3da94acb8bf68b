"""Changes in flight last until their entry is applied or leadership is lost."""

from trizone.storagenode.state.in_flight import InFlightMaps


def test_a_key_stays_until_its_last_change_is_applied() -> None:
    maps = InFlightMaps()
    rows, marks = maps.new_map(), maps.new_map()
    rows.put("a", 1, "first")
    marks.put("b", 2, None)
    rows.put("a", 3, "second")
    maps.applied_to(2)
    assert (rows.get("a"), marks.get("b")) == ((3, "second"), None)
    maps.applied_to(3)
    assert not rows


def test_lost_leadership_clears_every_map() -> None:
    maps = InFlightMaps()
    created = [maps.new_map() for _ in range(3)]
    for each in created:
        each.put("a", 1, "value")
    maps.abandon()
    assert created == [{}, {}, {}]
