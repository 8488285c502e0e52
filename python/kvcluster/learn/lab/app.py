"""The lab's HTTP routes. The lab can kill processes, so it serves only its own page:

- Every path starts with a secret token.
- `Host` must be a loopback name, which prevents DNS rebinding.
- An action must be same-origin JSON, which prevents cross-site request forgery.
"""

import asyncio
import json
import secrets
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from starlette.applications import Starlette
from starlette.datastructures import MutableHeaders
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import FileResponse, JSONResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from kvcluster.errors import KvError, Timeout
from kvcluster.learn.lab.charts import ChartProcess
from kvcluster.learn.lab.controller import Controller

_STATIC = Path(__file__).parent / "static"
_MAX_BODY_BYTES = 128 * 1024
_MIN_CHART_WIDTH, _MAX_CHART_WIDTH = 200, 8000
_SECURITY_HEADERS = {
    "Content-Security-Policy": (
        "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


@dataclass
class _AccessControl:
    """Middleware that checks the token, host and origin, and adds the security headers."""

    app: ASGIApp
    token: str
    port: int

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                MutableHeaders(scope=message).update(_SECURITY_HEADERS)
            await send(message)

        app = self.app
        if scope["type"] == "http" and (reason := self._denial_reason(Request(scope))):
            app = Response(reason + "\n", 403, media_type="text/plain")
        await app(scope, receive, send_with_headers)

    def _denial_reason(self, request: Request) -> str | None:
        host = request.headers.get("host")
        if host not in (f"127.0.0.1:{self.port}", f"localhost:{self.port}"):
            return "the lab is available on loopback only"
        token = request.url.path.removeprefix("/").partition("/")[0]
        if not secrets.compare_digest(token.encode(), self.token.encode()):
            return "invalid token: open the URL that kvcluster lab printed"
        origin = request.headers.get("origin")
        if origin is None and request.method in ("GET", "HEAD"):
            return None  # Browsers send Origin with all other methods.
        return None if origin == f"http://{host}" else "cross-origin requests are not allowed"


@dataclass
class _AnswerCancelled:
    """Middleware that answers the requests which the server cancels when it stops.

    uvicorn would report each of them as an internal error.
    """

    app: ASGIApp

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        has_replied = False

        async def reply(message: Message) -> None:
            nonlocal has_replied
            has_replied = True
            await send(message)

        try:
            await self.app(scope, receive, reply)
        except asyncio.CancelledError:
            if has_replied or scope["type"] != "http":
                raise
            response = Response(status_code=204)  # The page keeps what it shows.
            if scope["method"] == "POST":
                response = JSONResponse({"error": "the lab has stopped: outcome unknown"}, 503)
            await response(scope, receive, send)


def create_app(controller: Controller, token: str, port: int) -> Starlette:
    """Builds the application, which runs the controller for its lifetime."""
    chart_process = ChartProcess()

    @asynccontextmanager
    async def lifespan(_: Starlette) -> AsyncIterator[None]:
        async with aclosing(chart_process), controller.running():
            yield

    async def charts(request: Request) -> Response:
        try:
            width = int(request.query_params.get("width", ""))
        except ValueError:
            return JSONResponse({"error": "width must be a number of pixels"}, 400)
        current = controller.json()
        svg = await chart_process.draw(
            history=current["load"]["history"],
            markers=current["markers"],
            width=min(max(width, _MIN_CHART_WIDTH), _MAX_CHART_WIDTH),
        )
        return Response(svg, media_type="text/plain")

    async def state(request: Request) -> Response:
        return JSONResponse(controller.json())

    async def act(request: Request) -> Response:
        if request.headers.get("content-type") != "application/json":
            return JSONResponse({"error": "Content-Type must be application/json"}, 415)
        body = b""
        async for chunk in request.stream():
            body += chunk
            if len(body) > _MAX_BODY_BYTES:
                return JSONResponse({"error": f"the body exceeds {_MAX_BODY_BYTES} bytes"}, 413)
        try:
            return JSONResponse({"done": await controller.perform(**json.loads(body))})
        except Timeout as error:
            return JSONResponse({"error": controller.names.apply(str(error))}, 504)
        except KvError as error:
            return JSONResponse({"error": controller.names.apply(f"failed: {error}")}, 503)
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            return JSONResponse({"error": str(error)}, 400)

    routes = [
        Route("/", lambda _: FileResponse(_STATIC / "index.html")),
        Route("/state", state),
        Route("/charts", charts),
        Route("/act", act, methods=["POST"]),
        Mount("/static", StaticFiles(directory=_STATIC)),
    ]
    return Starlette(
        routes=[Mount(f"/{token}", routes=routes)],
        middleware=[
            Middleware(_AccessControl, token=token, port=port),
            Middleware(_AnswerCancelled),
        ],
        lifespan=lifespan,
    )
