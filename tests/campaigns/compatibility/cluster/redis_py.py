import sys

from redis.cluster import ClusterNode, RedisCluster

nodes = [ClusterNode("127.0.0.1", int(port)) for port in sys.argv[1:]]
client = RedisCluster(startup_nodes=nodes)
for number in map(int, sys.stdin):
    assert client.incr("commands") == number
    assert client.get("commands") == b"%d" % number
    with client.pipeline(transaction=True) as transaction:
        transaction.incr("{tag}a")
        transaction.incr("{tag}b")
        assert transaction.execute() == [number, number]
    assert client.eval("return redis.call('INCR', KEYS[1])", 1, "scripts") == number
    with client.pubsub() as subscriber:
        channel = f"round-{number}"
        subscriber.ssubscribe(channel)
        assert subscriber.get_sharded_message(timeout=30)["type"] == "ssubscribe"
        client.spublish(channel, "hello")
        assert subscriber.get_sharded_message(timeout=30)["data"] == b"hello"
    print("ok", flush=True)
