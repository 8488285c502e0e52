"""Two servers on two nodes: what one of them sends to a room reaches the other's client."""

import logging
from threading import Thread

import redis
from flask import Flask
from flask_socketio import SocketIO, emit, join_room
from socketio import SimpleClient
from turns import HOST, OTHER_PORT, PORT, check, have_the_leader_killed
from werkzeug.serving import make_server

MESSAGES = 100


def join(port: int) -> SimpleClient:
    """Starts a server that uses the node at `port`; a client of it in the room."""
    app = Flask(__name__)
    server = SocketIO(app, message_queue=f"redis://{HOST}:{port}", async_mode="threading")
    server.on_event("connect", lambda _auth: join_room("room"))
    server.on_event("say", lambda number: emit("said", number, to="room", include_self=False))
    http = make_server(HOST, 0, app, threaded=True)
    Thread(target=http.serve_forever, daemon=True).start()
    client = SimpleClient()
    client.connect(f"http://{HOST}:{http.port}", transports=["websocket"])
    node = redis.Redis(HOST, port)
    while not node.pubsub_channels():  # the server subscribes in a thread of its own
        pass
    return client


def crosses(speaker: SimpleClient, listener: SimpleClient, number: int) -> bool:
    speaker.emit("say", number)
    return listener.receive(timeout=10) == ["said", number]


logging.getLogger("werkzeug").setLevel(logging.CRITICAL)
one, other = join(PORT), join(OTHER_PORT)
right = 0
for number in range(MESSAGES):
    if number == MESSAGES // 2:
        have_the_leader_killed()
    right += crosses(one, other, number) + crosses(other, one, number)
one.disconnect()
other.disconnect()
check(right == 2 * MESSAGES, f"{right} of {2 * MESSAGES} messages crossed over in order")
