"""The writes that create golden data, and the queries that read it back.

The lines use the syntax of `contents.run`. The generator runs them once before the checkpoint and
once after it, and replaces `@` with `checkpoint` or `wal`. Queries must not depend on the clock.
"""

import hashlib
import shlex

import redis

from tests.campaigns.golden.contents import run
from tests.harness.resp import pack

YEAR_2500_MS = 16_725_225_600_000
CENTURY_SECONDS = 100 * 365 * 86_400
MEMBERS = " ".join(f"m{number}" for number in range(300))
PAIRS = " ".join(f"{number - 100} m{number}" for number in range(300))
PINNED_SCRIPT = "return [[@]]"
WRITING_SCRIPT = "return redis.call([[INCR]], [[@:script]])"
LIBRARY = """#!lua name=@
redis.register_function('@_write', function(keys) return redis.call('INCR', keys[1]) end)
redis.register_function{function_name='@_read', callback=function() return 7 end,
                        flags={'no-writes'}, description='Returns 7'}"""
# A repeated request returns the saved reply, so these are also queries.
SESSIONS = [
    "KV.ONCE @-short 3 INCR @:once",
    "KV.ONCE @-long 1 GETDEL @:reply",
    "MULTI; INCR @:once; INCR @:once; KV.ONCE @-transaction 1 EXEC",
]
# These run only once, before all other writes.
SETUP = [
    "SET flushed v; FLUSHALL; SCRIPT FLUSH; FUNCTION FLUSH",
    "CONFIG SET session-timeout 2147483647",  # The maximum, 68 years.
]
WRITES = [
    # Strings and keys
    "SET @:string hello; APPEND @:string ' world'; SETRANGE @:string 0 H; SET @:empty ''",
    "SET @:<k*600> long-key; SET @:large <v*30000>; SET @:chunked <v*40000>",
    "SETRANGE @:sparse 100000 end; INCRBY @:integer -5; INCRBYFLOAT @:float 1.5",
    "MSET @:a 1 @:b 2 @:c 3 @:d 4; DEL @:a; DELEX @:b IFEQ 2; RENAME @:c @:renamed",
    "KV.CAS @:cas 0 v; KV.CAD @:cas 1; COPY @:chunked @:copy",
    "SETBIT @:bits 9 1; BITFIELD @:bits SET u8 16 200; BITOP NOT @:inverted @:bits",
    f"PFADD @:hll a b c; PFADD @:dense {' '.join(map(str, range(2500)))}; PFMERGE @:dense @:hll",
    f"MSET {PAIRS}; DEL {PAIRS}",  # Leaves tombstones of SCAN anchors.
    # Expiry
    f"SET @:reference v PXAT {YEAR_2500_MS}; MSETEX 1 @:ttl v EX {CENTURY_SECONDS}",
    "SET @:expired v PX 1; SET @:kept v; GETEX @:kept EX 1000; PERSIST @:kept",
    # Hashes
    "HSET @:hash a 1 b 2 c 3 d 4; HINCRBY @:hash a 1; HINCRBYFLOAT @:hash b 0.5; HDEL @:hash c",
    f"HGETDEL @:hash FIELDS 1 d; PEXPIREAT @:hash {YEAR_2500_MS + 1}",
    f"HSET @:paged-hash {PAIRS} <f*20000> v long <v*5000>",
    f"HPEXPIREAT @:paged-hash {YEAR_2500_MS + 2} FIELDS 600 {PAIRS}",
    f"HSETEX @:fields PXAT {YEAR_2500_MS + 3} FIELDS 3 1 a 2 b 3 c",
    "HPERSIST @:fields FIELDS 1 2; HGETEX @:fields PX 1 FIELDS 1 3",
    # Lists
    f"RPUSH @:paged-list {MEMBERS} <v*5000>; RPUSH @:list a b c d e f g h; LSET @:list 3 x",
    "LINSERT @:list AFTER x y; LREM @:list 1 e; LTRIM @:list 1 -1; LPOP @:list",
    "LMPOP 1 @:list RIGHT; LMOVE @:list @:paged-list LEFT RIGHT; SORT @:list ALPHA STORE @:sorted",
    # Sets
    f"SADD @:paged-set {MEMBERS} <m*600>; SADD @:set a b c d; SMOVE @:set @:paged-set a",
    "SPOP @:set; SADD @:integers 3 1 2; SUNIONSTORE @:union @:set @:integers",
    # Sorted sets
    f"ZADD @:paged-zset {PAIRS} inf <m*600>; ZADD @:zset -inf a -1.5 b 0 c 2 d 3 e",
    "ZPOPMAX @:zset; ZMPOP 1 @:zset MIN; ZREMRANGEBYSCORE @:zset 0 0",
    "ZRANGESTORE @:range @:paged-zset 0 2; ZUNIONSTORE @:sum 2 @:zset @:range WEIGHTS 2 3",
    "GEOADD @:geo 13.361389 38.115556 Palermo 15.087269 37.502669 Catania",
    "GEOSEARCHSTORE @:near @:geo FROMLONLAT 15 37 BYRADIUS 100 km",
    # Streams
    "XADD @:stream * a 1 b 2; XGROUP CREATE @:stream g 0; XREADGROUP GROUP g c STREAMS @:stream >",
    "; ".join(["MULTI", *(f"XADD @:log {n}-1 f {n}" for n in range(1, 100)), "EXEC"]),
    "XADD @:log 100-1 f <v*5000>; XTRIM @:log MINID 3; XDEL @:log 5-1; XSETID @:log 200-0",
    "XGROUP CREATE @:log g 0; XREADGROUP GROUP g alice COUNT 60 STREAMS @:log >; XACK @:log g 3-1",
    "XCLAIM @:log g bob 0 9-1; XAUTOCLAIM @:log g carol 0 0 COUNT 2",
    "XGROUP CREATECONSUMER @:log g idle; XGROUP DELCONSUMER @:log g carol",
    "XGROUP CREATE @:log old $; XGROUP DESTROY @:log old",
    # Databases
    "MOVE @:d 1; COPY @:hash @:hash DB 2; SWAPDB 1 2; SELECT 15; SET @:last v",
    "WATCH @:last; SELECT 0; MULTI; INCR @:integer; PUBLISH channel message; EXEC",
    # Scripts and functions
    f"SCRIPT LOAD '{PINNED_SCRIPT}'; EVAL '{WRITING_SCRIPT}' 0",
    f'FUNCTION LOAD "{LIBRARY}"; FUNCTION DELETE @; FUNCTION LOAD "{LIBRARY}"',
    "FCALL @_write 1 @:function",
    # Users, settings and sessions
    "ACL SETUSER @ on >password ~@:* &news +get +set; ACL SETUSER old; ACL DELUSER old",
    "AUTH @ password; SET @:by-user v; RESET; CONFIG SET notify-keyspace-events KEA",
    "SET @:reply <r*2000>",
    *SESSIONS,
]
DECIMAL_SESSION = "KV.ONCE @-decimal 1 INCREX @:decimal BYFLOAT 0.1"
LEVEL_2_WRITES = [
    "SET @:changed a; SET @:changed b IFNE b; INCREX @:bounded BYINT 9 UBOUND 5 SATURATE",
    "XREADGROUP GROUP g dave CLAIM 0 STREAMS @:stream >",
    DECIMAL_SESSION,
]
# A session stores the replies of these reads, so they are part of the state.
READING_SESSION = (
    "MULTI; INCR @:once; XINFO GROUPS @:lag; XINFO STREAM @:lag FULL; SMEMBERS @:intset; "
    "SINTER @:intset @:integers; SUNION @:intset @:integers; SDIFF @:intset @:integers; "
    "SMEMBERS @:past-intset; SSCAN @:intset 0 COUNT 1; SSCAN @:past-intset 0 COUNT 1; "
    "HSCAN @:listpack-hash 0 COUNT 1; ZSCAN @:listpack-zset 0 COUNT 1; KV.ONCE @-reads 1 EXEC"
)
LEVEL_3_WRITES = [
    # Groups whose unread entries are trimmed or deleted
    *(f"XGROUP CREATE @:lag {name} 0 MKSTREAM ENTRIESREAD 0" for name in ("idle", "busy", "moved")),
    *(f"XADD @:lag MAXLEN 3 {n}-1 f v" for n in range(1, 6)),
    "XREADGROUP GROUP busy c COUNT 1 STREAMS @:lag >",
    "XGROUP CREATE @:lag ahead $ ENTRIESREAD 99; XGROUP SETID @:lag moved $ ENTRIESREAD 99",
    "COPY @:lag @:gap; XDEL @:gap 4-1; XREADGROUP GROUP busy c STREAMS @:gap >",
    # Blocks of two entries
    *(f"XADD @:blocks MAXLEN ~ 2 {n}-1 f <v*2000>" for n in range(1, 6)),
    # Collections at the limits of Redis's compact encodings
    f"SADD @:intset {' '.join(map(str, range(500, -12, -1)))}",
    "COPY @:intset @:past-intset; SADD @:past-intset 501",
    f"HSET @:listpack-hash {PAIRS}; ZADD @:listpack-zset {PAIRS}",
    "CONFIG SET zset-max-listpack-entries 300",
    READING_SESSION,
    "CONFIG SET zset-max-listpack-entries 128",
    # This is not a query, because the repr of an error depends on the version of redis-py.
    "MULTI; INCR @:once; OBJECT FREQ @:string; KV.ONCE @-error 1 EXEC",
]
# The session stores the deadline that its write has set.
EXPIRING_SESSION = f"KV.ONCE @-expiring 1 SET @:lease v EX {CENTURY_SECONDS}"
WRITES_BY_LEVEL = [WRITES, LEVEL_2_WRITES, LEVEL_3_WRITES, [], [], [EXPIRING_SESSION]]
# A proxy's writes carry its epoch, their position and their user.
PROXIED_WRITES = [
    "SET @:proxied v; MULTI; INCR @:integer; RPUSH @:list proxied; EXEC",
    "AUTH @ password; SET @:proxied-by-user v",
]
# From level 7, the cluster records that it has applied this argument of `redis-server`.
USER = "--user worker on >secret allkeys +get"


def relative_expiry(call: str) -> str:
    """Subtracts a reference, because all expiry times shift if the wall clock is set back."""
    return f"EVAL_RO \"return redis.call{call} - redis.call('PEXPIRETIME', '@:reference')\" 0"


QUERIES = [
    "KV.GET @:string",
    "PFCOUNT @:dense",
    "HMGET @:paged-hash 7 <f*20000>",
    "LINDEX @:paged-list 250",
    "SMISMEMBER @:paged-set m7 <m*600> missing",
    "ZMSCORE @:paged-zset m7 <m*600>",
    "GEODIST @:geo Palermo Catania",
    "XINFO GROUPS @:log",
    "XPENDING @:log g",
    "XPENDING @:stream g",
    "TTL @:kept",
    relative_expiry("('PEXPIRETIME', '@:ttl')"),
    relative_expiry("('PEXPIRETIME', '@:hash')"),
    relative_expiry("('HPEXPIRETIME', '@:paged-hash', 'FIELDS', 1, 1)[1]"),
    relative_expiry("('HPEXPIRETIME', '@:fields', 'FIELDS', 1, 1)[1]"),
    "FCALL_RO @_read 0",
    "FUNCTION LIST LIBRARYNAME @ WITHCODE",
    "ACL GETUSER @",
    "CONFIG GET session-timeout",
    "CONFIG GET notify-keyspace-events",
    *SESSIONS,
]
QUERIES_BY_LEVEL = [
    QUERIES,
    [DECIMAL_SESSION],
    [READING_SESSION, "XINFO GROUPS @:gap"],
    [],
    [],
    [EXPIRING_SESSION],
]
READ_BY_TYPE = {
    b"string": "GET {}",
    b"hash": "HGETALL {}",
    b"list": "LRANGE {} 0 -1",
    b"set": "SMEMBERS {}",
    b"zset": "ZRANGE {} 0 -1 WITHSCORES",
    b"stream": "XRANGE {} - +",
}


def supported(connection: redis.Connection, by_level: list[list[str]]) -> list[str]:
    """Returns the lines up to the cluster's level, which is lower during the upgrade campaign."""
    level = int(run(connection, "KV.UPGRADE STATUS")[1])
    return [line for lines in by_level[:level] for line in lines]


def write(connection: redis.Connection, phase: str) -> None:
    run(connection, "KV.IMPORT FINISH")
    for line in supported(connection, WRITES_BY_LEVEL):
        run(connection, line.replace("@", phase))
    payload = run(connection, f"DUMP {phase}:zset")
    connection.send_command("RESTORE", f"{phase}:restored", 0, payload)
    connection.read_response()
    batch = pack([["SET", f"{phase}:imported", "v"]]).decode()
    run(connection, f"KV.IMPORT BEGIN '' {phase}-1 MERGE")
    run(connection, f"KV.IMPORT APPLY {phase}-1 {phase}-2 '{batch}'")


def queries(connection: redis.Connection) -> list[str]:
    """Returns queries for every key, and for the state that is not stored in keys."""
    lines = []
    for database in range(16):
        lines.append(f"SELECT {database}; KEYS *")
        for key in run(connection, lines[-1]):
            name = shlex.quote(key.decode())
            read = READ_BY_TYPE[run(connection, f"TYPE {name}")]
            lines.append(f"SELECT {database}; {read.format(name)}")
    for phase in ("checkpoint", "wal"):
        lines += [query.replace("@", phase) for query in supported(connection, QUERIES_BY_LEVEL)]
        pinned, writing = (
            hashlib.sha1(script.replace("@", phase).encode()).hexdigest()
            for script in (PINNED_SCRIPT, WRITING_SCRIPT)
        )
        lines += [f"EVALSHA_RO {pinned} 0", f"SCRIPT EXISTS {writing}"]
    return lines
