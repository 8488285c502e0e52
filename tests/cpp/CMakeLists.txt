include(GoogleTest)

foreach(layer IN ITEMS base raft kv replica wire net settings storage node session server kvstore client check sim campaign bench)
  add_subdirectory(${layer})
endforeach()
