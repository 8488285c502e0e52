kv_test(base
  SOURCES bytes_test.cpp check_test.cpp cluster_lineage_test.cpp codec_test.cpp crc32c_test.cpp
          delay_comparison_test.cpp digest_test.cpp random_test.cpp result_test.cpp siphash_test.cpp
  DEPENDS base kvcluster::dep_b2)
