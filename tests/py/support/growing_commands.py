"""Random commands that use up disk space."""

import random


def growing_command(draw: random.Random, kind: int) -> list[str | int]:
    """Returns a command that adds records of some kind, or fills the log."""
    new = draw.randbytes(draw.choice([4, 4, 300, 5000])).hex()
    text = "x" * draw.choice([1, 100, 100, 3000, 3000, 100_000, 100_000, 1_500_000])
    old, other = (f"key{draw.randrange(5)}" for _ in range(2))
    grow = "for i = 1, 200 do redis.call('SADD', KEYS[1], ARGV[1] .. i) end"
    function = f"redis.register_function('f{new}', function() end)"
    commands: list[list[str | int]] = [
        ["SET", new, text],
        ["SET", old, text],
        ["APPEND", old, text],
        ["SETBIT", new, 250_000, 1],
        ["PFADD", new, *range(3000)],
        ["COPY", old, new],
        ["RENAME", old, new],
        ["EXPIRE", old, 10**6],
        ["RPUSH", "list", text, new],
        ["LMOVE", "list", new, "LEFT", "LEFT"],
        ["LPOP", "list"],
        ["SORT", "list", "ALPHA", "STORE", new],
        ["SADD", "set", *range(draw.randrange(1, 3000))],
        ["SMOVE", "set", new, draw.randrange(3000)],
        ["SUNIONSTORE", new, "set"],
        ["HSETEX", "hash", "EX", 10**6, "FIELDS", 1, new, text],
        ["ZADD", "zset", 1, new],
        ["XADD", "stream", "*", "field", text],
        ["XGROUP", "CREATE", "stream", other, 0, "MKSTREAM"],
        ["XREADGROUP", "GROUP", other, new, "COUNT", 5, "STREAMS", "stream", ">"],
        ["XAUTOCLAIM", "stream", other, new, 0, 0, "JUSTID"],
        ["PUBLISH", "news", text],
        ["DEL", text],
        ["EVAL", f"return '{new}' --{text}", 0],
        ["SCRIPT", "LOAD", f"return '{new}' --{text}"],
        ["EVAL", f"redis.call('DEL', 'none') {grow}", 1, new, new],
        ["EVAL", f"#!lua flags=allow-oom\n{grow}", 1, new, new],
        ["FUNCTION", "LOAD", f"#!lua name=l{new}\n{function} --{text}"],
        ["KV.ONCE", new[:100], 1, "GET", old],
        ["KV.ONCE", new[:100], 1, "ABORT"],
        ["KV.ONCE", new[:100], 1, "EVAL", "return ('x'):rep(1e9)", 0],
    ]
    return commands[kind % len(commands)]
