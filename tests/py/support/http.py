"""Queries the HTTP port of a node that was started with `http-port` 0."""

import re
import ssl
from urllib.error import HTTPError
from urllib.request import urlopen

from kvcluster import LocalCluster


def get(
    cluster: LocalCluster, node: int, path: str, tls: ssl.SSLContext | None = None
) -> tuple[int, str]:
    [port] = re.findall(r"HTTP port (\d+)", cluster.log(node).read_text())[-1:]
    url = f"{'https' if tls else 'http'}://127.0.0.1:{port}{path}"
    try:
        response = urlopen(url, timeout=30, context=tls)
    except HTTPError as error:
        response = error
    with response:
        return response.status, response.read().decode()
