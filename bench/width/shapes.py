"""Attribute values and items whose names, texts and numbers come from a seed. Pure."""

import base64
import random
import string
from collections.abc import Callable
from typing import Any

type Value = dict[str, Any]
type Item = dict[str, Value]


def text(content: object) -> Value:
    """Return a value of the type S."""
    return {"S": str(content)}


def number(content: object) -> Value:
    """Return a value of the type N."""
    return {"N": str(content)}


def key(partition: object, position: int = 0) -> Item:
    """Return a key of the harness's table. Sort keys have the order of their positions."""
    return {"pk": text(partition), "sk": text(f"{position:06}")}


class Shapes:
    """Draws inputs. The methods that take a count return attributes, and name a single attribute `content`."""

    def __init__(self, seed: str) -> None:
        self.dice = random.Random(seed)

    def word(self, letters: int = 8) -> str:
        """Return random lower-case letters."""
        return "".join(self.dice.choices(string.ascii_lowercase, k=letters))

    def record(self) -> Item:
        """Return the attributes of an ordinary item of about 300 bytes."""
        below = self.dice.randrange
        address = {"city": text(self.word()), "street": text(self.word(14)), "zip": number(below(100_000))}
        return {
            "customer": text(self.word(12)),
            "email": text(f"{self.word()}@example.com"),
            "stage": text(self.word(5)),
            "price": number(below(100_000) / 100),
            "amount": number(below(100)),
            "created": number(1_700_000_000 + below(10**7)),
            "paid": {"BOOL": True},
            "note": text(self.word(100)),
            "tags": {"L": [text(self.word(5)) for _ in range(3)]},
            "address": {"M": address},
        }

    def flat_row(self, position: int) -> dict[str, object]:
        """Return a row of a file to import."""
        price = self.dice.randrange(100_000) / 100
        return {"id": f"r{position}", "name": self.word(), "price": price, "city": self.word(), "note": self.word(100)}

    def attributes(self, count: int) -> Item:
        """Return short strings and numbers in turns."""
        return {
            f"{self.word(5)}{position}": text(self.word()) if position % 2 else number(self.dice.randrange(10**6))
            for position in range(count)
        }

    def nested(self, levels: int) -> Item:
        """Return maps within maps."""
        value = text(self.word())
        for _ in range(levels):
            value = {"M": self.attributes(2) | {"inner": value}}
        return {"content": value}

    def ascii_text(self, characters: int) -> Item:
        """Return a string that JSON need not escape."""
        return {"content": text(self.word(characters))}

    def unicode_text(self, characters: int) -> Item:
        """Return a string whose characters take one to four bytes."""
        return {"content": text("".join(self.dice.choices("äßжя漢字😀 ", k=characters)))}

    def json_text(self, characters: int) -> Item:
        """Return a string with many quotation marks, as a serialized document has."""
        members = (f'"{self.word(6)}":"{self.word()}"' for _ in range(characters // 20))
        return {"content": text("{" + ",".join(members) + "}")}

    def binary(self, size: int) -> Item:
        """Return random bytes."""
        return {"content": {"B": base64.b64encode(self.dice.randbytes(size)).decode()}}

    def numbers(self, count: int) -> Item:
        """Return a list like an embedding. A tenth of its numbers end in a zero, which must be removed."""
        return {"content": {"L": [number(f"{self.dice.uniform(-1, 1):.8f}") for _ in range(count)]}}

    def string_set(self, count: int) -> Item:
        """Return an unsorted set of strings."""
        return {"content": {"SS": [f"{self.word()}{position}" for position in range(count)]}}

    def number_set(self, count: int) -> Item:
        """Return an unsorted set of numbers."""
        return {"content": {"NS": [str(each) for each in self.dice.sample(range(10**9), count)]}}

    def maps(self, count: int) -> Item:
        """Return a list of small maps, like a history of events."""
        events = (
            {"id": text(self.word()), "at": number(self.dice.randrange(10**9)), "ok": {"BOOL": True}}
            for _ in range(count)
        )
        return {"content": {"L": [{"M": event} for event in events]}}

    def entries(self, count: int) -> Item:
        """Return one map with many entries."""
        return {"content": {"M": self.attributes(count)}}


type Shape = Callable[[Shapes, int], Item]
"""A method of `Shapes` that takes a count."""
