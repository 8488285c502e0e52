"""How `kvcluster lab` starts and stops."""

import json
import os
import re
import signal
import socket
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

from tests.harness.commands import KVCLUSTER, capture
from tests.py.support.lab import running_lab
from tests.py.support.processes import HANG_SECONDS


def test_sigint_answers_waiting_requests_and_leaves_nothing(tmp_path: Path) -> None:
    with running_lab(tmp_path) as lab, ExitStack() as stack:
        url = urlsplit(lab.address)

        def send(method: str, path: str, headers: dict[str, str] | None = None) -> HTTPConnection:
            connection = HTTPConnection(url.netloc, timeout=HANG_SECONDS)
            stack.enter_context(closing(connection))
            connection.request(method, url.path + path, headers=headers or {})
            return connection

        assert b"<svg" in send("GET", "charts?width=500").getresponse().read()
        nodes, [chart_process] = lab.children("kvstore"), lab.children("charts.serve")
        assert len(nodes) == 3
        os.kill(chart_process, signal.SIGSTOP)
        chart = send("GET", "charts?width=500")
        headers = {"Origin": f"http://{url.netloc}", "Content-Type": "application/json"}
        action = send("POST", "act", headers | {"Content-Length": "1"})  # The body never comes.
        # The server reads its connections in order, so both requests are now waiting.
        assert json.load(send("GET", "state").getresponse())["nodes"]

        lab.process.send_signal(signal.SIGINT)
        assert chart.getresponse().status == 204
        response = action.getresponse()
        assert response.status == 503
        assert json.load(response) == {"error": "the lab has stopped: outcome unknown"}
        output, errors = lab.process.communicate()
    assert (lab.process.returncode, output) == (0, "stopped\n")
    assert "Traceback" not in errors
    assert not any(Path(f"/proc/{pid}").exists() for pid in [*nodes, chart_process])
    assert list(tmp_path.iterdir()) == []


def test_port_in_use_is_reported() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        result = capture(*KVCLUSTER, "lab", "--port", str(port))
    assert result.returncode == 1
    assert f"cannot listen on 127.0.0.1:{port}: Address already in use" in result.stderr
    assert "another --port" in result.stderr


def test_cluster_startup_failure_is_reported(tmp_path: Path) -> None:
    (tmp_path / "kvstore").symlink_to("/bin/false")
    result = capture(
        *KVCLUSTER,
        "lab",
        env={**os.environ, "KVCLUSTER_BIN_DIR": str(tmp_path)},
    )
    assert result.returncode == 1
    assert re.search(r"node [123] failed with exit code 1", result.stderr)
