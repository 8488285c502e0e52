include(GoogleTest)

foreach(layer IN ITEMS base raft kv script replica wire migrate net settings storage node frontend server kvstore client proxy check sim campaign)
  add_subdirectory(${layer})
endforeach()
