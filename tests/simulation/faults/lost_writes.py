"""The disk of a stopped node loses its newest writes."""

from tests.support.damage.logs import FRAME_DAMAGES, damaged_frame
from trizone.cluster.runtime.files import read_file

LOSSES = [f"{frame}: {how}" for frame in ("last frame", "earlier frame") for how in FRAME_DAMAGES]


def damage_newest_segment(member, damage, random):
    path = max(name for name in member.disk.files() if name.endswith(".segment"))
    segment = int(path.rpartition("/")[2].removesuffix(".segment"), 16)
    content = damaged_frame(read_file(member.disk, path), segment, damage, random)
    file = member.disk.open(path)
    file.truncate(0)
    file.write_at(0, bytes(content))
    file.sync()
    member.log_is_damaged = True


def roll_back(member, image):
    image.put_on(member)
    member.log_is_damaged = True
    member.lose_power()
