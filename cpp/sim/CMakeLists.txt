kv_layer(sim
  SOURCES asking.cpp clients.cpp clones.cpp cluster.cpp fault.cpp inject.cpp invariants.cpp liveness.cpp
          network.cpp network_dial.cpp node.cpp node_damage.cpp node_world.cpp pipelines.cpp profile.cpp
          raft_trace.cpp replay_line.cpp room.cpp shrink.cpp streams.cpp typed_calls.cpp workers.cpp
          workload.cpp
  DEPENDS base raft kv replica node wire storage check
  PRIVATE_DEPENDS fmt::fmt)
