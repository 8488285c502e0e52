kv_layer(sim
  SOURCES asking.cpp clients.cpp clones.cpp cluster.cpp evaluated_calls.cpp fault.cpp inject.cpp
          invariants.cpp liveness.cpp messages.cpp
          network.cpp network_dial.cpp node.cpp node_damage.cpp node_world.cpp pipelines.cpp prediction.cpp profile.cpp
          raft_trace.cpp replay_line.cpp room.cpp shrink.cpp streams.cpp typed_calls.cpp workers.cpp
          workload.cpp workload_evaluated.cpp workload_queues.cpp
  DEPENDS base raft kv replica node wire storage check
  PRIVATE_DEPENDS fmt::fmt)
