"""HTTP responses: compression, checksums, request ids, and the refusal of a large body."""

import gzip
import json
import zlib
from contextlib import closing

import pytest

from tests.support.endpoint import s


@pytest.mark.parametrize(("coding", "decompress"), [("gzip", gzip.decompress), ("deflate", zlib.decompress)])
def test_large_responses_are_compressed_on_request(client, http, simple, coding, decompress):
    item = {"p": s(), "text": s("lorem ipsum " * 600)}
    client.put_item(TableName=simple, Item=item)
    request = {"TableName": simple, "Key": {"p": item["p"]}, "ConsistentRead": True}
    answer = http.send("GetItem", request, Accept_Encoding=coding)
    assert answer.headers["content-encoding"] == coding
    assert len(answer.body) < 1000
    assert json.loads(decompress(answer.body)) == {"Item": item}
    answer.check_crc()
    assert http.send("GetItem", request).json == {"Item": item}


def test_small_responses_stay_plain(http, simple):
    answer = http.send("GetItem", {"TableName": simple, "Key": {"p": s()}}, Accept_Encoding="gzip")
    assert "content-encoding" not in answer.headers
    assert answer.json == {}


def test_request_ids_have_52_characters(http):
    assert len(http.send("ListTables", {}).headers["x-amzn-requestid"]) == 52


def test_a_body_over_16_mb_gets_an_empty_413(http):
    with closing(http.connection()) as connection:
        connection.request("POST", "/", headers={"Content-Length": str(2**24 + 1)})
        response = connection.getresponse()
        assert (response.status, response.reason, response.read()) == (413, "Request Entity Too Large", b"")
        assert (response.getheader("connection"), response.getheader("content-type")) == ("close", None)
