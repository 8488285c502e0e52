kv_layer(sim
  SOURCES requests.cpp clients.cpp clones.cpp cluster.cpp evaluated_calls.cpp fault.cpp inject.cpp
          invariants.cpp liveness.cpp messages.cpp
          network.cpp network_dial.cpp host.cpp host_faults.cpp host_ports.cpp pipelines.cpp prediction.cpp profile.cpp
          raft_trace.cpp replay_line.cpp fill_disks.cpp shrink.cpp streams.cpp typed_calls.cpp workers.cpp
          time_check.cpp workload.cpp workload_evaluated.cpp workload_queues.cpp
  DEPENDS base raft kv replica node wire storage disk check
  PRIVATE_DEPENDS fmt::fmt)
