"""What every object store must do."""

import pytest

from trizone.cluster.objects.store import AccessDeniedError, NoSuchKeyError


async def check_contract(store):
    for key in ("a/b c%20+ü#?", "a/b/d", "a/c", "e"):
        await store.put(key, b"0123")
    assert sorted([each[:2] async for each in store.list("a/b")]) == [("a/b c%20+ü#?", 4), ("a/b/d", 4)]
    assert [await store.get("a/b c%20+ü#?", *part) for part in [(), (1,), (1, 3)]] == [b"0123", b"123", b"12"]
    await store.delete("a/b/d")
    await store.delete("a/b/d")
    assert [each async for each in store.list("a/b/")] == []
    with pytest.raises(NoSuchKeyError):
        await store.get("a/b/d")
    for key in ("../x", "/x", "a/../../x", "a\0/x"):
        with pytest.raises(AccessDeniedError):
            await store.put(key, b"")
        with pytest.raises(AccessDeniedError):
            await anext(store.list(key))
