"""Listens again when redis-py has used up its retries, which last a few seconds."""

import sys

import redis

subscriber = redis.Redis("127.0.0.1", int(sys.argv[1])).pubsub(ignore_subscribe_messages=True)
subscriber.subscribe("news")
while subscriber.subscribed:
    try:
        for message in subscriber.listen():
            print(message["data"].decode())
    except redis.ConnectionError as error:
        print(repr(error), file=sys.stderr)
