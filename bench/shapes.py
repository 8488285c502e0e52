"""The pipeline shapes: sequences of commands that applications send over one connection.

Commands are separated by semicolons and quoted as in a shell. They can contain these fields:

    {i}      the number of the repetition within the pipeline
    {run}    the number of the pipeline, which makes a key or value new
    {value}  100 bytes
    {name}   the SHA-1 digest of the script `name`

Every write must change data, because Redis does not sync a write that changes nothing.
"""

from __future__ import annotations

from dataclasses import dataclass

SCRIPTS = {
    "read_script": "return redis.call('GET', KEYS[1])",
    "limiter": "local n = redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], 60) return n",
}
LIBRARY = (
    "#!lua name=bench\n"
    "redis.register_function('count', function(keys) return redis.call('INCR', keys[1]) end)"
)


@dataclass(frozen=True, slots=True)
class Data:
    """Data that is loaded once, by repeating `commands`."""

    commands: str
    repetitions: int = 10_000


@dataclass(frozen=True, slots=True)
class Shape:
    """A pipeline that repeats `commands`.

    Attributes:
        data: the data that the commands need.
        prepare: commands that are repeated as often before each pipeline, and are not timed.
        length: the number of commands in the pipeline, rounded down to whole repetitions.
        subscriber: a command that a second connection sends before the pipeline.
        waits: whether each repetition may cost a round trip, like blocking commands and WATCH.
    """

    title: str
    commands: str
    data: tuple[Data, ...] = ()
    prepare: str = ""
    length: int = 1000
    subscriber: str = ""
    waits: bool = False

    @property
    def repetitions(self) -> int:
        return max(1, self.length // (self.commands.count(";") + 1))


_STRINGS = (Data("SET string:{i} {value}"),)
_HASH = (Data("HSET hash field:{i} {value}"),)
_OBJECTS = (Data("HSET object:{i} name {value} mail {value} visits 1 role user", 1000),)
_LIST = (Data("RPUSH list {value}"),)
_SET = (Data("SADD set member:{i}"),)
_TAGS = (Data("SADD tags:a tag:{i}; SADD tags:b tag:{i}", 10),)
_ZSET = (Data("ZADD zset {i} member:{i}"),)
_STREAM = (Data("XADD stream 1-1{i} field {value}"),)
_PLACES = (Data("GEOADD places 13.{i} 52.{i} place:{i}", 1000),)
_BITMAP = (Data("SETBIT bitmap 1{i} 1"),)
_VISITORS = (Data("PFADD visitors:a a:{i}; PFADD visitors:b b:{i}"),)
_GROUP = (Data("XGROUP CREATE events group $ MKSTREAM", 1),)
# Workers that restart under new names leave consumers behind. Few of them have pending entries.
_CONSUMERS = (
    Data("XGROUP CREATE crowd group $ MKSTREAM", 1),
    Data("XGROUP CREATECONSUMER crowd group consumer:{i}", 200_000),
    Data("XADD crowd * field 1; XREADGROUP GROUP group consumer:{i} STREAMS crowd >", 10),
)
_ADD_EVENT = "XADD events * field {value}"
_ADD_JOB = "LPUSH jobs {value}"

SHAPES = (
    # Strings and keys
    Shape("GET", "GET string:{i}", _STRINGS),
    Shape("MGET", "MGET string:{i} string:1 string:2 string:3 string:4", _STRINGS),
    Shape("SET", "SET key:{i} {value}"),
    Shape("SET NX PX, DEL", "SET lock:{i} owner NX PX 30000; DEL lock:{i}"),
    Shape("MSET", "MSET a:{i} {value} b:{i} {value} c:{i} {value}"),
    Shape("INCR", "INCR counter"),
    Shape("APPEND", "APPEND text:{run} {value}"),
    Shape("GETEX", "GETEX session:{i} EX 3600", prepare="SET session:{i} {value}"),
    Shape("EXPIRE, TTL", "EXPIRE cache:{i} 3600; TTL cache:{i}", prepare="SET cache:{i} {value}"),
    Shape("EXISTS, TYPE", "EXISTS string:{i}; TYPE string:{i}", _STRINGS),
    Shape("RENAME, UNLINK", "RENAME old:{i} new:{i}; UNLINK new:{i}", prepare="SET old:{i} 1"),
    Shape("SCAN", "SCAN 0 MATCH string:* COUNT 100", _STRINGS, length=200),
    # Hashes
    Shape("HGET", "HGET hash field:{i}", _HASH),
    Shape("HGETALL", "HGETALL object:{i}", _OBJECTS),
    Shape("HSCAN", "HSCAN hash 0 COUNT 10", _HASH),
    Shape("HSET, HINCRBY", "HSET user:{i} name {value}; HINCRBY user:{i} visits 1"),
    # Lists
    Shape("LRANGE", "LRANGE list 0 9", _LIST),
    Shape("LINDEX", "LINDEX list {i}", _LIST),
    Shape("LPUSH, LTRIM", "LPUSH recent {value}; LTRIM recent 0 99"),
    Shape("RPOP", "RPOP jobs", prepare=_ADD_JOB),
    Shape("LMOVE, LREM", "LMOVE jobs active RIGHT LEFT; LREM active 1 {value}", prepare=_ADD_JOB),
    # Sets
    Shape("SADD", "SADD seen:{run} member:{i}"),
    Shape("SISMEMBER", "SISMEMBER set member:{i}", _SET),
    Shape("SRANDMEMBER", "SRANDMEMBER set", _SET),
    Shape("SMEMBERS, SINTER", "SMEMBERS tags:a; SINTER tags:a tags:b", _TAGS),
    Shape("SPOP", "SPOP pool", prepare="SADD pool member:{i}"),
    # Sorted sets
    Shape("ZINCRBY", "ZINCRBY scores 1 member:{i}"),
    Shape("ZRANGE", "ZRANGE zset 0 9 REV WITHSCORES", _ZSET),
    Shape("ZRANGE BYSCORE", "ZRANGE zset {i} +inf BYSCORE LIMIT 0 10", _ZSET),
    Shape("ZRANK, ZCOUNT", "ZRANK zset member:{i}; ZCOUNT zset {i} 5000", _ZSET),
    Shape("ZPOPMIN", "ZPOPMIN due", prepare="ZADD due {i} job:{i}"),
    # Streams
    Shape("XADD MAXLEN", "XADD log MAXLEN ~ 1000 * field {value}"),
    Shape("XRANGE", "XRANGE stream 1-1{i} + COUNT 10", _STREAM),
    Shape("XREAD", "XREAD COUNT 10 STREAMS stream 1-1{i}", _STREAM),
    Shape("XREADGROUP", "XREADGROUP GROUP group a COUNT 1 STREAMS events >", _GROUP, _ADD_EVENT),
    Shape("XPENDING, 200,000 consumers", "XPENDING crowd group", _CONSUMERS, length=10),
    Shape(
        "XGROUP DELCONSUMER, 200,000 consumers",
        "XGROUP DELCONSUMER crowd group stopped:{i}",
        _CONSUMERS,
        prepare="XGROUP CREATECONSUMER crowd group stopped:{i}",
        length=100,
    ),
    # Geospatial indexes, bitmaps, HyperLogLog and pub/sub
    Shape("GEOADD", "GEOADD drivers:{run} 13.{i} 52.{i} driver:{i}"),
    Shape("GEOSEARCH", "GEOSEARCH places FROMMEMBER place:{i} BYRADIUS 1 km ASC COUNT 5", _PLACES),
    Shape("SETBIT, GETBIT", "SETBIT active:{run} 1{i} 1; GETBIT active:{run} 1{i}"),
    Shape("BITCOUNT", "BITCOUNT bitmap", _BITMAP),
    Shape("PFADD", "PFADD visitors:{run} visitor:{i}"),
    Shape("PFCOUNT", "PFCOUNT visitors:a", _VISITORS),
    Shape("PFCOUNT of two keys", "PFCOUNT visitors:a visitors:b", _VISITORS, length=100),
    Shape("PUBLISH", "PUBLISH news {value}", subscriber="SUBSCRIBE news"),
    # Transactions and scripts
    Shape("MULTI with reads", "MULTI; GET string:{i}; LRANGE list 0 9; EXEC", _STRINGS + _LIST),
    Shape("MULTI with writes", "MULTI; INCR rate:{i}; EXPIRE rate:{i} 60; EXEC"),
    Shape("MULTI with both", "MULTI; ZADD window:{i} {run} {run}; ZRANGE window:{i} 0 -1; EXEC"),
    Shape("EVALSHA that reads", "EVALSHA {read_script} 1 string:{i}", _STRINGS),
    Shape("EVALSHA_RO", "EVALSHA_RO {read_script} 1 string:{i}", _STRINGS),
    Shape("EVALSHA that writes", "EVALSHA {limiter} 1 limit:{i}"),
    Shape("FCALL", "FCALL count 1 calls:{i}"),
    # Reads, writes and scripts in one pipeline
    Shape("SET, GET", "SET key:{i} {value}; GET key:{i}"),
    Shape("RPUSH, LRANGE", "RPUSH feed:{run} {value}; LRANGE feed:{run} -10 -1"),
    Shape("EVALSHA, GET", "EVALSHA {limiter} 1 limit:{i}; GET limit:{i}"),
    Shape(
        "GET, EVALSHA, HSET, ZRANGE",
        "GET string:{i}; EVALSHA {limiter} 1 limit:{i}; HSET user:{i} seen {run}; ZRANGE zset 0 9",
        _STRINGS + _ZSET,
    ),
    # Blocking commands that find data, and WATCH
    Shape("BRPOP", "BRPOP jobs 1", prepare=_ADD_JOB, length=100, waits=True),
    Shape("BLMOVE", "BLMOVE jobs taken RIGHT LEFT 1", prepare=_ADD_JOB, length=100, waits=True),
    Shape(
        "XREAD BLOCK", "XREAD COUNT 1 BLOCK 1000 STREAMS stream 0", _STREAM, length=100, waits=True
    ),
    Shape("WATCH", "WATCH stock:{i}; MULTI; INCR stock:{i}; EXEC", length=100, waits=True),
)
