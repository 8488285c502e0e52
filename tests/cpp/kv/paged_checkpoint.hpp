// A state with collections of many pages, and commands that work on them.
#pragma once

#include <fmt/format.h>

#include <string>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {

// Splits `line` and pads each "#N" so that three members fill a page. 300 members then form a
// three-level tree. "#1" and "#150" are long enough to need overflow pages.
inline Words expand_members(const std::string& line) {
  Words words = split_command(line);
  for (std::string& word : words) {
    if (word.starts_with('#')) word.append(word == "#1" || word == "#150" ? 1100 : 300, 'm');
  }
  return words;
}

struct Checkpoint {
  Checkpoint() {
    Machine machine;
    const auto run = [&](const std::string& line) {
      EXPECT_FALSE(machine.run(expand_members(line)).starts_with('-')) << line;
    };
    for (int i = 1; i <= 300; ++i) {
      for (const char* command :
           {"RPUSH list #{0}", "SADD set #{0}", "HSET hash #{0} {0}", "ZADD zset {0} #{0}",
            "XADD stream {0}-1 field #{0}", "GEOADD geo 1.{0} 2.{0} #{0}"}) {
        run(fmt::format(fmt::runtime(command), i));
      }
      if (i % 30 != 0) continue;
      for (const char* command : {"SADD other #{0}", "ZADD lex 0 #{0}", "SET text{0} 1 PX 500",
                                  "HPEXPIRE hash {0} FIELDS 1 #{0}"}) {
        run(fmt::format(fmt::runtime(command), i));
      }
    }
    for (const char* command :
         {"PFADD counter a b c", "SETBIT bits 9000 1", "SETBIT bits 280000 1", "EXPIRE other 900",
          "COPY set set DB 1", "KV.ONCE client 1 INCR number", "SCRIPT LOAD return(1)"}) {
      run(command);
    }
    run("XGROUP CREATE stream group 0");
    run("XREADGROUP GROUP group one COUNT 100 STREAMS stream >");
    run("XREADGROUP GROUP group two COUNT 100 STREAMS stream >");
    machine.state.encode_meta(meta);
    for (std::size_t number = 0; number < kSpaceCount; ++number) {  // copy keys and values only
      const auto space = static_cast<Space>(number);
      machine.table.scan(space, {}, [&](BytesView key, BytesView value) {
        table.put(space, key, value);
        return true;
      });
    }
  }
  MapTable table;
  Bytes meta;
};

inline constexpr const char* kPagedCommands[] = {
    "LPUSH list #0 #0 #0 #0",
    "RPUSH list #0 #0 #0 #0",
    "LPOP list",
    "RPOP list 20",
    "LMPOP 1 list LEFT COUNT 20",
    "LMOVE list list LEFT RIGHT",
    "RPOPLPUSH list new",
    "LINDEX list 150",
    "LRANGE list 100 -100",
    "LSET list 150 short",
    "LINSERT list BEFORE #150 #0",
    "LPOS list #150 RANK -1",
    "LREM list 0 #150",
    "LTRIM list 100 -100",
    "SORT list ALPHA LIMIT 5 5 STORE new",
    "SADD set #0 #301 #302 #303",
    "SREM set #1 #2 #3 #4 #5 #6",
    "SPOP set",
    "SPOP set 20",
    "SPOP set 290",
    "SRANDMEMBER set",
    "SRANDMEMBER set 20",
    "SRANDMEMBER set 290",
    "SRANDMEMBER set -20",
    "SMOVE set other #1",
    "SMEMBERS set",
    "SSCAN set 1000 COUNT 20",
    "SINTERSTORE new set other",
    "SUNIONSTORE set set other",
    "SDIFF other set",
    "SORT set BY nosort GET text*",
    "HSET hash #1 longer #0 new",
    "HDEL hash #1 #2 #3 #4 #5 #6",
    "HINCRBY hash #1 1",
    "HINCRBYFLOAT hash #1 1.5",
    "HEXPIRE hash 5 FIELDS 3 #1 #30 #150",
    "HGETDEL hash FIELDS 2 #30 #150",
    "HSETEX hash PX 5 FIELDS 2 #0 new #60 new",
    "HGETALL hash",
    "HRANDFIELD hash",
    "HRANDFIELD hash -20 WITHVALUES",
    "HSCAN hash 1000 COUNT 20",
    "ZADD zset 250 #1 5 #0",
    "ZINCRBY zset 100 #1",
    "ZREM zset #1 #2 #3 #150",
    "ZRANK zset #150",
    "ZREVRANK zset #150",
    "ZMSCORE zset #1 #150",
    "ZCOUNT zset 100 200",
    "ZRANGE zset 200 100 BYSCORE REV LIMIT 5 20 WITHSCORES",
    "ZRANGE lex (#1 [#5 BYLEX",
    "ZLEXCOUNT lex (#1 [#5",
    "ZRANGESTORE new zset 100 200",
    "ZREMRANGEBYSCORE zset 100 200",
    "ZREMRANGEBYRANK zset 10 -10",
    "ZREMRANGEBYLEX lex (#1 [#5",
    "ZPOPMIN zset",
    "ZPOPMAX zset 20",
    "ZMPOP 1 zset MIN COUNT 5",
    "ZRANDMEMBER zset",
    "ZRANDMEMBER zset 20 WITHSCORES",
    "ZUNIONSTORE new 2 zset other",
    "ZINTER 2 zset lex",
    "ZDIFF 2 lex zset",
    "ZSCAN zset 1000 COUNT 20",
    "GEODIST geo #1 #2",
    "GEOSEARCHSTORE new geo FROMMEMBER #1 BYRADIUS 20 km",
    "XADD stream MAXLEN 200 * field #0",
    "XTRIM stream MINID 150",
    "XDEL stream 1-1 150-1 300-1",
    "XDELEX stream DELREF IDS 2 2-1 151-1",
    "XACKDEL stream group ACKED IDS 2 3-1 151-1",
    "XTRIM stream MAXLEN 100 ACKED",
    "XREVRANGE stream 200 100",
    "XREAD COUNT 20 STREAMS stream 100",
    "XREADGROUP GROUP group three COUNT 20 STREAMS stream >",
    "XREADGROUP GROUP group one COUNT 20 STREAMS stream 0",
    "XACK stream group 1-1 2-1 150-1",
    "XPENDING stream group",
    "XPENDING stream group - + 150",
    "XPENDING stream group - + 20 two",
    "XCLAIM stream group two 0 1-1 50-1 250-1 FORCE",
    "XAUTOCLAIM stream group three 0 90 COUNT 20",
    "XGROUP CREATE stream second $",
    "XGROUP SETID stream group 5",
    "XGROUP DELCONSUMER stream group one",
    "XGROUP DESTROY stream group",
    "XSETID stream 400-1",
    "XINFO STREAM stream",
    "XINFO STREAM stream FULL",
    "XINFO GROUPS stream",
    "XINFO CONSUMERS stream group",
    "COPY zset new",
    "COPY stream new",
    "RENAME other set",
    "MOVE list 1",
    "DUMP list",
    "DUMP hash",
    "DUMP zset",
    "DUMP stream",
    "MEMORY USAGE zset",
    "OBJECT ENCODING other",
    "SCAN 0 COUNT 5",
    "RANDOMKEY",
    "KEYS *",
    "EVAL return(redis.call('zpopmin',KEYS[1],5)) 1 zset",
    "EVAL return(redis.call('spop',KEYS[1],20)) 1 set",
    "EVAL return(redis.pcall('lpop',KEYS[1],5)) 1 list",
    "EVAL pcall(redis.call,'lpop',KEYS[1],5)return(1) 1 list",
    "EVAL xpcall(function()redis.call('lpop',KEYS[1],5)end,type)return(1) 1 list",
    "EVAL coroutine.resume(coroutine.create(function()redis.call('lpop',KEYS[1])end)) 1 list",
    "EVAL_RO return(pcall(redis.call,'lindex',KEYS[1],150)) 1 list",
    "EVALSHA 930269f31393d0be681588b6ab08dccee7d6bb67 0",
    "SCRIPT FLUSH",
    "KV.ONCE client 1 INCR number",
    "KV.ONCE client 2 SPOP set",
    "APPEND text30 more",
    "GETEX text30 PERSIST",
    "MSETNX text30 1 new 2",
    "BITOP XOR bits bits text30",
    "BITFIELD bits INCRBY u8 100 1",
    "PFADD counter d",
    "PFMERGE new counter",
    "PERSIST other",
    "RENAME other new",
    "SWAPDB 0 1",
    "PEXPIRE hash 1",
    "DEL list",
    "DEL stream",
    "SET set text",
};

}  // namespace kvcluster::kv
