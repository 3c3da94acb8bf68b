"""Finds the pages and fields of an LMDB 1.0 file, and damages one of them."""

import struct
from collections import defaultdict

HEADER = 24
BRANCH, BIG_VALUE = 1, 1
FREE_ROOT, MAIN_ROOT, TRANSACTION = 88, 136, 152
"""Offsets in a meta page."""
PAGE_NUMBER_BYTES, ROW_COUNT = 8, 20
"""In a page's header. The count is that of the bytes of the rows' offsets."""
LOCKED_TRANSACTION = 8
"""An offset in a lock file."""
WRONG_TRANSACTIONS = [
    lambda id_: id_ - 1,
    lambda id_: id_ - 2,
    lambda id_: id_ + 1,
    lambda id_: id_ + 2**40,
    lambda _: 0,
]

FIELDS = [
    *(f"{page} {field}" for page in ("leaf", "branch") for field in ("header", "row count", "row offset", "key")),
    *("leaf row header", "leaf key kind", "leaf value", "branch child", "branch key size"),
    *("overflow header", "overflow value", "free list", "meta"),
]
DAMAGES = [
    *(f"{field}: flipped" for field in FIELDS),
    *(f"{page}: {how}" for page in ("leaf", "branch", "overflow", "free list", "meta") for how in ("zeroed", "older")),
    *(f"{page}: {how}" for page in ("leaf", "branch") for how in ("misdirected", "sector zeroed")),
    *(f"{page}: {how}" for page in ("leaf", "branch") for how in ("last row dropped", "reverted")),
    *("file: truncated", "file: older", "file: missing"),
]


class Pages:
    """`pages` has the offsets of the live pages by kind, `fields` (offset, length) by name, and `rows` by key the
    offsets of the row's page and of its key."""

    def __init__(self, data):
        self.data = data
        (self.size,) = struct.unpack_from("<I", data, 48)
        self.pages, self.fields, self.rows = defaultdict(list), defaultdict(list), {}
        meta = max((0, self.size), key=lambda at: self._number(at + TRANSACTION))
        self.pages["meta"], self.fields["meta"] = [meta], [(meta + HEADER, TRANSACTION + 8 - HEADER)]
        self._walk(self._number(meta + MAIN_ROOT) * self.size)
        if (free := self._number(meta + FREE_ROOT) * self.size) < len(data):
            (upper,) = struct.unpack_from("<H", data, free + 22)
            self.pages["free list"] = [free]
            self.fields["free list"] = [(free, HEADER), (free + HEADER + upper, self.size - HEADER - upper)]

    def aim_at(self, key):
        """Keep, of all leaves, only the one with this row."""
        page, _ = self.rows[key]
        self.pages["leaf"] = [page]
        for name in [name for name in self.fields if name.startswith("leaf")]:
            self.fields[name] = [field for field in self.fields[name] if page <= field[0] < page + self.size]

    def without_row(self, key):
        """Return the file's bytes, with this row taken from the list in its leaf."""
        data, (page, key_at) = bytearray(self.data), self.rows[key]
        (lower,) = struct.unpack_from("<H", data, page + 20)
        offsets = list(struct.unpack_from(f"<{lower // 2}H", data, page + HEADER))
        offsets.remove(key_at - 8 - page - HEADER)
        struct.pack_into(f"<{len(offsets)}H", data, page + HEADER, *offsets)
        struct.pack_into("<H", data, page + 20, lower - 2)
        return data

    def _number(self, offset):
        return struct.unpack_from("<Q", self.data, offset)[0]

    def _walk(self, page):
        flags, lower = struct.unpack_from("<HH", self.data, page + 18)
        kind, fields = "branch" if flags & BRANCH else "leaf", self.fields
        self.pages[kind].append(page)
        fields[f"{kind} header"] += [(page, 16), (page + 16, 4), (page + 22, 2)]
        fields[f"{kind} row count"].append((page + 20, 1))
        fields[f"{kind} row offset"].append((page + HEADER, lower))
        for offset in struct.unpack_from(f"<{lower // 2}H", self.data, page + HEADER):
            node = page + HEADER + offset
            number, node_flags, key_size = struct.unpack_from("<IHH", self.data, node)
            key, value = node + 8, node + 8 + key_size + key_size % 2
            fields[f"{kind} key"] += [(key, min(key_size, 20))] if key_size else []
            if kind == "branch":
                fields["branch child"].append((node, 1))
                fields["branch key size"].append((node + 6, 2))
                self._walk(number * self.size)
                continue
            self.rows[self.data[key : key + key_size]] = page, key
            fields["leaf row header"].append((node, 8))
            fields["leaf key kind"].append((key, 1))
            if node_flags & BIG_VALUE:
                overflow = self._number(value) * self.size
                self.pages["overflow"].append(overflow)
                fields["overflow header"] += [(overflow, HEADER), (value, 1)]
                fields["overflow value"].append((overflow + HEADER, number))
            elif number:
                fields["leaf value"].append((value, number))


def damaged(now: Pages, older: Pages, damage, random):
    """The file's bytes after one of `DAMAGES`; None if the file is missing."""
    target, how = damage.split(": ")
    data, size = bytearray(now.data), now.size
    if target == "file":
        return {"truncated": data[: random.randrange(0, max(now.pages["leaf"]) + size, 512)], "older": older.data}.get(
            how
        )
    if not (now.fields[target] or now.pages[target]):  # a small file has no branch
        return data
    if how == "flipped":
        offset, length = random.choice(now.fields[target])
        data[offset + random.randrange(length)] ^= 1 << random.randrange(8)
        return data
    page = random.choice(now.pages[target])
    if how == "sector zeroed":
        offset, content = page + random.randrange(0, size, 512), bytes(512)
    elif how == "last row dropped":
        offset, content = page + ROW_COUNT, struct.pack("<H", struct.unpack_from("<H", data, page + ROW_COUNT)[0] - 2)
    elif how == "reverted":  # to an earlier version of the same keys, under its present number
        source = older.pages[target][now.pages[target].index(page) * len(older.pages[target]) // len(now.pages[target])]
        offset, content = page + PAGE_NUMBER_BYTES, older.data[source + PAGE_NUMBER_BYTES : source + size]
    elif how == "misdirected":
        source = random.choice(now.pages["leaf"] + now.pages["branch"])
        offset, content = page, now.data[source : source + size]
    else:  # a lost write leaves what was at this place before
        offset, content = page, (older.data[page : page + size] if how == "older" else b"").ljust(size, b"\0")
    data[offset : offset + len(content)] = content
    return data


def put_back(path, content):
    """Change a file in place, so that a process which has it open sees the change. None deletes it."""
    if content is None:
        path.unlink()
        return
    with path.open("r+b") as file:
        file.write(content)
        file.truncate()


def change_last_transaction(lock_file, change):
    """Change the id of the last transaction in the lock file of an open environment."""
    data = bytearray(lock_file.read_bytes())
    struct.pack_into("<Q", data, LOCKED_TRANSACTION, change(*struct.unpack_from("<Q", data, LOCKED_TRANSACTION)))
    put_back(lock_file, data)
