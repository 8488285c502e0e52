kv_layer(base
  SOURCES check.cpp crc32c.cpp digest.cpp endpoint.cpp feature_level.cpp result.cpp siphash.cpp
          xxh3.cpp
  PRIVATE_DEPENDS kvcluster::dep_b2 kvcluster::dep_xxhash)
