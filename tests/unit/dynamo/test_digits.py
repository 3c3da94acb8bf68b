"""Numbers of more digits than `int` converts, in each place that takes them from outside."""

import pytest

from trizone.api.http.heads import content_length
from trizone.api.partiql.parse import parse
from trizone.cluster.configuration import with_values
from trizone.cluster.settings import RouterSettings, SettingsError
from trizone.dynamo.digits import saturated
from trizone.dynamo.errors import ApiError

ZEROS = "0" * 4_400
NINES = "9" * 4_400


@pytest.mark.parametrize(
    ("text", "number"),
    [
        ("0", 0),
        ("+7", 7),
        (f"-{ZEROS}7", -7),
        (ZEROS, 0),
        (str(2**64), 2**64),
        (NINES, 10**20),
        (f"-{NINES}", -(10**20)),
    ],
    ids=lambda value: str(value)[:9],
)
def test_leading_zeros_do_not_count_and_a_long_number_saturates(text, number):
    assert saturated(text) == number


@pytest.mark.parametrize("sign", ["", "+", "-"])
def test_an_exponent_in_partiql(sign):
    statement = f"SELECT * FROM t WHERE a = 1e{sign}"
    assert parse(f"{statement}{ZEROS}2").fill(None) == parse(f"{statement}2").fill(None)
    with pytest.raises(ApiError, match="well formed"):
        parse(statement + NINES)


def test_a_content_length():
    assert content_length({b"content-length": f"{ZEROS}2".encode()}) == 2


@pytest.mark.parametrize("port", [NINES, f"{ZEROS}80"], ids=["nines", "zeros"])
def test_a_port_in_a_setting(port):
    with pytest.raises(SettingsError, match="expected host:port"):
        with_values(RouterSettings(cluster_id="c"), {"listen": f"127.0.0.1:{port}"})
