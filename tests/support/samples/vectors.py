"""A brute-force vector search that shares no code with the product, and vectors that are hard to rank."""

import math
import struct


def single(number):
    """The nearest 32-bit float."""
    return struct.unpack("f", struct.pack("f", number))[0]


def distance(function, one, other):
    """The lowest is best. Products of 32-bit floats are exact in Python, and `fsum` rounds once."""
    one, other = [single(each) for each in one], [single(each) for each in other]

    def dot(left, right):
        return math.fsum(a * b for a, b in zip(left, right, strict=True))

    if function == "DOT_PRODUCT":
        return -dot(one, other)
    if function == "EUCLIDEAN":
        return math.dist(one, other)
    lengths = math.sqrt(dot(one, one) * dot(other, other))
    return 1 - dot(one, other) / lengths if lengths else 1.0


def random_vector(random, dimensions, style):
    """The styles bring ties, cancellation, overflow and underflow."""
    draw = {
        "plain": lambda: random.gauss(0, 1),
        "ties": lambda: random.randint(-1, 1),
        "offset": lambda: 4096 + random.randint(-8, 8) / 1024,
        "huge": lambda: random.uniform(1, 3) * 1e38,
        "tiny": lambda: random.uniform(1, 3) * 1e-30,
    }[style]
    return [single(draw()) for _ in range(dimensions)]


def numbers(vector):
    """As the API takes it."""
    return [{"N": repr(float(each))} for each in vector]
