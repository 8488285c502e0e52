"""The splitting of replies for the fault proxies."""

import pytest

from kvcluster._core.resp import ReplyReader

REPLIES = [
    b"+OK\r\n",
    b"-ERR no\r\n",
    b"$-1\r\n",
    b"*-1\r\n",
    b"*0\r\n",
    b"$0\r\n\r\n",
    b"$6\r\n\r\n*2\r\n\r\n",
    b"!3\r\nE\nR\r\n",
    b"=6\r\ntxt:\r\n\r\n",
    b"*3\r\n*2\r\n:1\r\n_\r\n~1\r\n#t\r\n,1.5\r\n",
    b"%2\r\n+a\r\n%0\r\n+b\r\n(12\r\n",
    b"|1\r\n+ttl\r\n:3\r\n*1\r\n|0\r\n:2\r\n",
    b">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n",
]


@pytest.mark.parametrize("piece_bytes", [1, 2, 7, 1000])
def test_replies_are_split_however_they_arrive(piece_bytes: int) -> None:
    reader, data, found = ReplyReader(), b"".join(REPLIES), []
    for start in range(0, len(data), piece_bytes):
        reader.feed(data[start : start + piece_bytes])
        found += list(iter(reader.next, None))
    assert found == REPLIES
