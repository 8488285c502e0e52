// Values and arguments with which a test can try every read command.
#pragma once

#include <vector>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {

// Each list creates the key `k`, of which all or a part expires after 100 ms.
inline const std::vector<Words> kExpiringValues = {
    {"SET k 1 PX 100"},
    {"PFADD k 0", "PEXPIRE k 100"},
    {"RPUSH k 0", "PEXPIRE k 100"},
    {"SADD k 0", "PEXPIRE k 100"},
    {"GEOADD k 0 0 0", "PEXPIRE k 100"},
    {"XADD k 1 0 0", "XGROUP CREATE k 0 0", "PEXPIRE k 100"},
    {"HSET k 0 0", "HPEXPIRE k 100 FIELDS 1 0"},
    {"HSET k 0 0 1 1", "HPEXPIRE k 100 FIELDS 1 0"},
};
// Every command is tried with all of these arguments.
inline constexpr const char* kReadArguments[] = {"",
                                                 "0",
                                                 "k",
                                                 "k 0",
                                                 "k 9",
                                                 "k k",
                                                 "k z",
                                                 "1 k",
                                                 "k 0 0",
                                                 "k 0 9",
                                                 "k - +",
                                                 "k FIELDS 1 0",
                                                 "k GET u8 0",
                                                 "k 0 0 1 km",
                                                 "k 0 1 km",
                                                 "k FROMMEMBER 0 BYRADIUS 1 km",
                                                 "STREAMS k 0",
                                                 "STREAM k",
                                                 "ENCODING k",
                                                 "USAGE k",
                                                 "return(redis.call('EXISTS','k')) 0",
                                                 "exists 0"};
inline constexpr const char* kExistsLibrary =
    "#!lua name=lib\nredis.register_function{function_name='exists', "
    "flags={'no-writes'}, callback=function() return redis.call('EXISTS','k') end}";

}  // namespace kvcluster::kv
