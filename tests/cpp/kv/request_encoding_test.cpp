// Golden encodings of all commands. They must never change, because existing logs contain them and
// other versions send them. Add a sample for each new command.
#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

struct Sample {
  std::string command;
  std::string hex;
};

const std::vector<Sample>& samples() {
  // clang-format off
  static const std::vector<Sample> kSamples = {
    {"APPEND k v", "270002016b0176"},
    {"BITCOUNT k", "1900000101016b"},
    {"BITCOUNT k 1 9 BIT", "1901021201016b"},
    {"BITFIELD k SET u8 0 1", "590005016b0353455402753801300131"},
    {"BITFIELD_RO k GET u8 0", "930004016b034745540275380130"},
    {"BITOP XOR d k l", "580004030164016b016c"},
    {"BITPOS k 1 2 9 BIT", "9207041201016b"},
    {"GEOADD g NX 1 2 m", "521003016708c32800b145881b46016d"},
    {"GEODIST g m n km", "9700040167016d016e026b6d"},
    {"GEOHASH g m", "9600020167016d"},
    {"GEOPOS g m", "9500020167016d"},
    {"GEORADIUS g 1 2 3 km STOREDIST d", "5c01000204016401670028bff0000000000000c000000000000000c0a7700000000000c0a7700000000000c08f400000000000"},
    {"GEORADIUS_RO g 1 2 3 m WITHHASH", "9802000301670028bff0000000000000c000000000000000c008000000000000c008000000000000bff0000000000000"},
    {"GEORADIUSBYMEMBER g m 3 m DESC", "985000030167016d2880000000000000008000000000000000c008000000000000c008000000000000bff0000000000000"},
    {"GEORADIUSBYMEMBER_RO g m 3 m WITHCOORD", "984400030167016d2880000000000000008000000000000000c008000000000000c008000000000000bff0000000000000"},
    {"GEOSEARCH g FROMLONLAT 1 2 BYBOX 4 6 m COUNT 2", "9888040301670028bff0000000000000c000000000000000c000000000000000c008000000000000bff0000000000000"},
    {"GEOSEARCHSTORE d g FROMMEMBER m BYRADIUS 3 m COUNT 2 ANY", "5c6004000401640167016d2880000000000000008000000000000000c008000000000000c008000000000000bff0000000000000"},
    {"LCS k l IDX MINMATCHLEN 2", "9a020402016b016c"},
    {"PFADD h a", "5a000201680161"},
    {"PFCOUNT h i", "94000201680169"},
    {"PFMERGE h i", "5b000201680169"},
    {"SORT g BY w* STORE d", "5d00060164016702425902772a0553544f52450164"},
    {"SORT_RO g ALPHA GET #", "990004016705414c504841034745540123"},
    {"BLMOVE k l LEFT RIGHT 0", "500102016b016c"},
    {"BLMPOP 0 1 k LEFT", "51000201016b"},
    {"BLPOP k 0", "51010201016b"},
    {"BRPOP k 0", "51090201016b"},
    {"BRPOPLPUSH k l 0", "500802016b016c"},
    {"BZMPOP 0 1 k MIN", "57000201016b"},
    {"BZPOPMAX k 0", "57090201016b"},
    {"BZPOPMIN k 0", "57010201016b"},
    {"PUBLISH k v", "740002016b0176"},
    {"SPUBLISH k v", "740102016b0176"},
    {"COPY k l", "311002016b016c"},
    {"COPY k l REPLACE", "310002016b016c"},
    {"COPY k l DB 1", "3c100202016b016c"},
    {"MOVE k 1", "3a000201016b"},
    {"SWAPDB 0 1", "3b00000200"},
    {"DBSIZE", "090000"},
    {"DECR k", "26000101016b"},
    {"DECRBY k 5", "26000901016b"},
    {"DEL k l", "210002016b016c"},
    {"DUMP k", "a30001016b"},
    {"EVAL 1 1 k v", "36000204013100016b0176"},
    {"EVALSHA 1 0 v", "360100030131000176"},
    {"EVALSHA_RO 1 0", "1b010002013100"},
    {"EVAL_RO 1 1 k", "1b000203013100016b"},
    {"EXISTS k l", "030002016b016c"},
    {"EXPIRE k 10 XX GT", "2961a09c0101016b"},
    {"EXPIREAT k -5 NX", "29128f4e01016b"},
    {"EXPIRETIME k", "060201016b"},
    {"FLUSHALL", "390000"},
    {"FLUSHDB ASYNC", "2c0000"},
    {"GET k", "010001016b"},
    {"GETBIT k 9", "18001201016b"},
    {"GETDEL k", "240001016b"},
    {"GETEX k", "010001016b"},
    {"GETEX k PERSIST", "25080001016b"},
    {"GETEX k PX 10", "25011401016b"},
    {"GETRANGE k -5 -1", "0500090101016b"},
    {"SUBSTR k -5 -1", "0500090101016b"},
    {"GETSET k v", "20400002016b0176"},
    {"HDEL h a b", "45000403016801610162"},
    {"HEXISTS h a", "83010201680161"},
    {"HEXPIRE h 1 NX FIELDS 1 a", "7815d00f0201680161"},
    {"HEXPIREAT h 1 FIELDS 1 a", "7806d00f0201680161"},
    {"HEXPIRETIME h FIELDS 1 a", "b0020201680161"},
    {"HGETDEL h FIELDS 1 a", "7c010201680161"},
    {"HGETEX h PERSIST FIELDS 1 a", "7908000201680161"},
    {"HPERSIST h FIELDS 1 a", "7b080201680161"},
    {"HPEXPIRE h 1 FIELDS 1 a", "7801020201680161"},
    {"HPEXPIREAT h 1 FIELDS 1 a", "7802020201680161"},
    {"HPEXPIRETIME h FIELDS 1 a", "b0030201680161"},
    {"HPTTL h FIELDS 1 a", "b0010201680161"},
    {"HTTL h FIELDS 1 a", "b0000201680161"},
    {"HSETEX h FXX PX 1 FIELDS 1 a 1", "7a210203016801610131"},
    {"HGET h a", "83000201680161"},
    {"HGETALL h", "8503010168"},
    {"HINCRBY h a 5", "43000a0201680161"},
    {"HINCRBYFLOAT h a 0.5", "4400030168016103302e35"},
    {"HKEYS h", "8501010168"},
    {"HLEN h", "800004010168"},
    {"HMGET h a b", "840003016801610162"},
    {"HMSET h a 1", "420103016801610131"},
    {"HRANDFIELD h", "81000402010168"},
    {"HRANDFIELD h -5 WITHVALUES", "81050409010168"},
    {"HSCAN h 7 MATCH a* COUNT 5", "8200040e0a02016802612a"},
    {"HSET h a 1 b 2", "42000501680161013101620132"},
    {"HSETNX h a 1", "421003016801610131"},
    {"HSTRLEN h a", "83020201680161"},
    {"HVALS h", "8502010168"},
    {"INCR k", "26000201016b"},
    {"INCRBY k 300", "2600d80401016b"},
    {"INCRBYFLOAT k 0.5", "2f0002016b03302e35"},
    {"KEYS a*", "08000102612a"},
    {"KV.CAD k 7", "35000e01016b"},
    {"KV.CAS k 7 v", "2b000e02016b0176"},
    {"KV.GET k", "0a0001016b"},
    {"KV.HASH", "0c0000"},
    {"KV.HASH FULL", "0d0000"},
    {"KV.IMPORT BEGIN a b MERGE", "7600020201610162"},
    {"KV.IMPORT FINISH", "7d0000"},
    {"KV.IMPORT STATUS", "b50000"},
    {"KV.ONCE c 300 SET k v", "400163ac0220000002016b0176"},
    {"KV.RANGE a z", "0b00feffffffffffffffff01020161017a"},
    {"KV.RANGE a z LIMIT 5", "0b000a020161017a"},
    {"LINDEX l -1", "89000101016c"},
    {"LINSERT l AFTER a b", "4d0103016c01610162"},
    {"LLEN l", "80000601016c"},
    {"LMOVE k l LEFT RIGHT", "500102016b016c"},
    {"LMPOP 2 k l RIGHT COUNT 3", "51080602016b016c"},
    {"LPOP l", "4b000201016c"},
    {"LPOP l 2", "4b010401016c"},
    {"LPOS l a RANK -1 COUNT 0 MAXLEN 9", "8b0101001202016c0161"},
    {"LPUSH l a b", "4a0003016c01610162"},
    {"LPUSHX l a", "4a2002016c0161"},
    {"LRANGE l 0 -1", "8a00000101016c"},
    {"LREM l -2 a", "4e000302016c0161"},
    {"LSET l 3 a", "4c000602016c0161"},
    {"LTRIM l 1 5", "4f00020a01016c"},
    {"MEMORY USAGE k", "16000a01016b"},
    {"MGET k l", "020002016b016c"},
    {"MSET k v l w", "220004016b0176016c0177"},
    {"MSETNX k v l w", "23100004016b0176016c0177"},
{"MSETEX 1 k v PX 1", "23010202016b0176"},
{"SET k v IFEQ w", "20000003016b01760177"},
{"INCREX k BYINT 2 UBOUND 9 SATURATE PX 5 ENX", "b6b10a04016b0132000139"},
{"SET k v IFNE w", "20080003016b01760177"},
{"XREADGROUP GROUP g c COUNT 1 CLAIM 5 STREAMS k >", "70010202016b0801670163013e0135"},
{"DELEX k IFNE v", "2d0302016b0176"},
{"DELIFEQ k v", "2d0002016b0176"},
    {"OBJECT ENCODING k", "150001016b"},
    {"OBJECT REFCOUNT k", "150101016b"},
    {"PERSIST k", "2a0001016b"},
    {"PEXPIRE k 10 LT", "29811401016b"},
    {"PEXPIREAT k 10", "29021401016b"},
    {"PEXPIRETIME k", "060301016b"},
    {"PSETEX k 10 v", "20011402016b0176"},
    {"PTTL k", "060101016b"},
    {"RANDOMKEY", "170000"},
    {"RENAME k l", "300002016b016c"},
    {"RENAMENX k l", "301002016b016c"},
    {"RPOP l", "4b080201016c"},
    {"RPOPLPUSH k l", "500802016b016c"},
    {"RPUSH l a", "4a0802016c0161"},
    {"RPUSHX l a", "4a2802016c0161"},
    {"SADD s a b", "460003017301610162"},
    {"SCAN 7 MATCH a* TYPE string", "14000e140202612a06737472696e67"},
    {"SCARD s", "800008010173"},
    {"FCALL f 1 k v", "60000204016600016b0176"},
    {"FCALL_RO f 0", "9e000002016600"},
    {"FUNCTION DELETE l", "620001016c"},
    {"FUNCTION DUMP", "a00000"},
    {"FUNCTION FLUSH", "630000"},
    {"FUNCTION LIST WITHCODE", "9f0401012a"},
    {"FUNCTION LOAD REPLACE 1", "610102010131"},
    {"RESTORE k 0 x", "641003016b01300178"},
    {"SCRIPT EXISTS 1", "1c00010131"},
    {"SCRIPT FLUSH", "380000"},
    {"SCRIPT LOAD 1", "3700010131"},
    {"SDIFF k l", "87000402016b016c"},
    {"SDIFFSTORE d k l", "490004030164016b016c"},
    {"SET k v", "20000002016b0176"},
    {"SET k v NX GET EX 10", "2051a09c0102016b0176"},
    {"SET k v XX KEEPTTL", "20240002016b0176"},
    {"SET k v PXAT 10", "20021402016b0176"},
    {"SETBIT k 9 1", "3200120201016b"},
    {"SETEX k 10 v", "2001a09c0102016b0176"},
    {"SETNX k v", "20900002016b0176"},
    {"SETRANGE k 3 v", "28000602016b0176"},
    {"SINTER k l", "87000202016b016c"},
    {"SINTERCARD 2 k l LIMIT 3", "88000602016b016c"},
    {"SINTERSTORE d k l", "490002030164016b016c"},
    {"SISMEMBER s a", "86010201730161"},
    {"SMEMBERS s", "870000010173"},
    {"SMISMEMBER s a b", "860003017301610162"},
    {"SMOVE k l a", "480003016b016c0161"},
    {"SPOP s", "470002010173"},
    {"SPOP s 3", "470106010173"},
    {"SRANDMEMBER s 3", "81010806010173"},
    {"SREM s a", "4500080201730161"},
    {"SSCAN s 0", "8200080014020173012a"},
    {"STRLEN k", "040001016b"},
    {"SUNION k l", "87000002016b016c"},
    {"SUNIONSTORE d k l", "490000030164016b016c"},
    {"TOUCH k", "030001016b"},
    {"TTL k", "060001016b"},
    {"TYPE k", "070001016b"},
    {"UNLINK k", "210001016b"},
    {"XADD k * f v", "680004016b012a01660176"},
    {"XADD k NOMKSTREAM MAXLEN ~ 9 5 f v", "680008016b0a4e4f4d4b53545245414d064d41584c454e017e0139013501660176"},
    {"XADD k MAXLEN ~ 9 LIMIT 5 * f v", "680009016b064d41584c454e017e0139054c494d49540135012a01660176"},
    {"XACK k g 1", "710003016b01670131"},
    {"XACKDEL k g IDS 1 1", "5f0005016b01670349445301310131"},
    {"XAUTOCLAIM k g c 5 0", "730005016b0167016301350130"},
    {"XCLAIM k g c 5 1", "720005016b0167016301350131"},
    {"XDEL k 1-2", "6a0002016b03312d32"},
    {"XDELEX k IDS 1 1", "5e0004016b0349445301310131"},
    {"XGROUP CREATE k g $", "6c1003016b01670124"},
    {"XGROUP CREATECONSUMER k g c", "6e0003016b01670163"},
    {"XGROUP DELCONSUMER k g c", "6f0003016b01670163"},
    {"XGROUP DESTROY k g", "6d0002016b0167"},
    {"XGROUP SETID k g 0", "6c0003016b01670130"},
    {"XINFO STREAM k", "130001016b"},
    {"XLEN k", "100001016b"},
    {"XRANGE k - + COUNT 2", "a6000403016b012d012b"},
    {"XRANGE k 3 5", "a600feffffffffffffffff0103016b01330135"},
    {"XREAD COUNT 2 STREAMS k l 0 $", "a7000404016b0130016c0124"},
    {"XREVRANGE k + -", "a602feffffffffffffffff0103016b012d012b"},
    {"XPENDING k g", "ab0002016b0167"},
    {"XREADGROUP GROUP g c COUNT 2 NOACK STREAMS k >", "70020402016b0601670163013e"},
    {"XSETID k 5", "6b0002016b0135"},
    {"XTRIM k MAXLEN 9", "690003016b064d41584c454e0139"},
    {"ZADD z 1.5 a 2 b", "520005017a08bff8000000000000016108c0000000000000000162"},
    {"ZADD z XX GT CH 1 a", "526103017a08bff00000000000000161"},
    {"ZCARD z", "80000a01017a"},
    {"ZCOUNT z (1 +inf", "8f00000103017a08bff000000000000108fff0000000000001"},
    {"ZDIFF 2 k l WITHSCORES", "9004040003016b016c00"},
    {"ZDIFFSTORE d 1 k", "56000400030164016b00"},
    {"ZINCRBY z 1 a", "520203017a08bff00000000000000161"},
    {"ZINTER 2 k l WEIGHTS 1 2 AGGREGATE MAX", "9000020403016b016c10bff0000000000000c000000000000000"},
    {"ZINTERCARD 2 k l", "91000002016b016c"},
    {"ZINTERSTORE d 1 k", "56000200030164016b00"},
    {"ZLEXCOUNT z [a (b", "8f20000103017a01610162"},
    {"ZMPOP 1 z MIN", "57000201017a"},
    {"ZMSCORE z a b", "8c0003017a01610162"},
    {"ZPOPMAX z", "53080201017a"},
    {"ZPOPMIN z 2", "53010401017a"},
    {"ZRANDMEMBER z 2 WITHSCORES", "81050a0401017a"},
    {"ZRANGE z 0 -1 WITHSCORES", "8e14000103017a0000"},
    {"ZRANGE z (a + BYLEX LIMIT 1 2", "8e60020403017a02610000"},
    {"ZRANGEBYLEX z - +", "8e60000103017a0000"},
    {"ZRANGEBYSCORE z 1 2", "8e00000103017a08bff000000000000008c000000000000001"},
    {"ZRANGESTORE d z 1 2 BYSCORE REV", "55020001040164017a08c00000000000000008bff0000000000001"},
    {"ZRANK z a", "8d0002017a0161"},
    {"ZREM z a", "45000a02017a0161"},
    {"ZREMRANGEBYLEX z [a [b", "5420000103017a0161026200"},
    {"ZREMRANGEBYRANK z 0 5", "5410000a03017a0000"},
    {"ZREMRANGEBYSCORE z 1 2", "5400000103017a08bff000000000000008c000000000000001"},
    {"ZREVRANGE z 0 5", "8e12000a03017a0000"},
    {"ZREVRANGEBYLEX z + -", "8e62000103017a0000"},
    {"ZREVRANGEBYSCORE z 2 1 LIMIT 0 5", "8e02000a03017a08bff000000000000008c000000000000001"},
    {"ZREVRANK z a", "8d0202017a0161"},
    {"ZSCAN z 0", "82000a001402017a012a"},
    {"ZSCORE z a", "8c0102017a0161"},
    {"ZUNION 1 k", "9000000002016b00"},
    {"ZUNIONSTORE d 2 k l AGGREGATE MIN", "56000002040164016b016c00"},
  };
  // clang-format on
  return kSamples;
}

std::string hex(BytesView bytes) {
  std::string text;
  for (const char byte : bytes) text += fmt::format("{:02x}", static_cast<std::uint8_t>(byte));
  return text;
}

TEST(RequestEncoding, CommandsAreStable) {
  for (const Sample& sample : samples()) {
    Bytes encoded;
    const Limits limits;
    ASSERT_TRUE(encode_words(split_command(sample.command), encoded, limits)) << sample.command;
    EXPECT_EQ(hex(encoded), sample.hex) << sample.command;
    EXPECT_TRUE(inspect_request(encoded)) << sample.command;
  }
}

TEST(RequestEncoding, StreamCommandsAreStable) {
  const std::vector<Sample> streams = {
      {"XADD k * f v", "680004016b012a01660176"},
      {"XINFO CONSUMERS k g", "aa0002016b0167"},
      {"XINFO GROUPS k", "a90001016b"},
      {"XINFO STREAM k FULL", "a8001401016b"},
      {"XREAD COUNT 2 STREAMS k 1-2", "a7000402016b03312d32"},
      {"XREVRANGE k + - COUNT 2", "a6020403016b012d012b"},
      {"XTRIM k MINID 5", "690003016b054d494e49440135"},
  };
  for (const Sample& sample : streams) {
    Bytes encoded;
    ASSERT_TRUE(encode_words(split_command(sample.command), encoded)) << sample.command;
    EXPECT_EQ(hex(encoded), sample.hex) << sample.command;
    EXPECT_TRUE(inspect_request(encoded)) << sample.command;
  }
}

TEST(RequestEncoding, SamplesCoverAllCommands) {
  for (const DataCommand* command : data_commands()) {
    const bool found = std::ranges::any_of(samples(), [&](const Sample& sample) {
      std::string name = split_command(sample.command).front();
      std::ranges::transform(name, name.begin(), [](unsigned char c) { return std::tolower(c); });
      return name == command->name;
    });
    EXPECT_TRUE(found) << command->name;
  }
}

TEST(RequestEncoding, InternalRequestsAreStable) {
  const std::vector<BytesView> keys = {"k", "l"};
  Bytes revisions;
  encode_revisions(keys, revisions);
  EXPECT_EQ(hex(revisions), "0e0002016b016c");

  const std::vector<BytesView> xread = {"XREAD", "BLOCK", "5", "STREAMS", "k", "$"};
  Bytes blocking;
  ASSERT_TRUE(encode_blocking_request(xread, {}, blocking));
  EXPECT_EQ(hex(blocking), "a701feffffffffffffffff0102016b0124");
  const std::vector<std::uint64_t> positions = {5, 0};
  Bytes resumed;
  ASSERT_TRUE(encode_resumed_read(blocking, positions, resumed));
  EXPECT_EQ(hex(resumed), "a702feffffffffffffffff0102016b03352d30");
}

TEST(RequestEncoding, TransactionIsStable) {
  const std::vector<Watched> watched = {{"w", 300, 0, 7}};
  const std::vector<Bytes> commands = Machine::encode_all({{"GET", "k"}});
  Bytes transaction;
  ASSERT_TRUE(encode_transaction(watched, commands, {}, transaction));
  EXPECT_EQ(hex(transaction), "41010177ac02070105010001016b");
}

}  // namespace
}  // namespace kvcluster::kv
