import sys

import redis

subscriber = redis.Redis("127.0.0.1", int(sys.argv[1])).pubsub(ignore_subscribe_messages=True)
subscriber.subscribe("news")
for message in subscriber.listen():
    print(message["data"].decode())
