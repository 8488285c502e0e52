kv_layer(sim
  SOURCES workload/requests.cpp checks/check_names.cpp workload/clients.cpp clones.cpp cluster.cpp cluster_core.cpp workload/evaluated_calls.cpp fault.cpp formation.cpp inject.cpp inject_leader.cpp
          checks/invariants.cpp checks/liveness.cpp checks/messages.cpp
          network.cpp network_dial.cpp host.cpp host_faults.cpp host_links.cpp host_ports.cpp checks/prediction.cpp profile.cpp
          raft_trace.cpp replay_line.cpp scripted_cluster.cpp second_cluster.cpp fill_disks.cpp shrink.cpp sick_nodes.cpp workload/streams.cpp workload/typed_calls.cpp workers.cpp
          checks/time_check.cpp workload/workload.cpp workload/workload_evaluated.cpp
          resp/client_stream.cpp resp/host_frontend.cpp resp/resp_client.cpp resp/workloads.cpp
          resp/eviction.cpp resp/listeners.cpp resp/locks.cpp resp/pipelines.cpp resp/queues.cpp resp/revocations.cpp
          resp/expiry.cpp resp/hang_ups.cpp resp/jobs.cpp resp/transactions.cpp
          resp/availability.cpp resp/impatience.cpp resp/job_records.cpp resp/outages.cpp resp/write_order.cpp
          resp/patience.cpp resp/push_order.cpp resp/pushes.cpp
          proxy/application.cpp proxy/checked_connection.cpp proxy/feed.cpp proxy/service_record.cpp
          proxy/proxied_caches.cpp proxy/proxied_reads.cpp proxy/proxied_subscribers.cpp proxy/proxied_watches.cpp
          proxy/proxied_jobs.cpp proxy/proxied_pipelines.cpp proxy/proxied_workloads.cpp
          proxy/simulated_proxy.cpp
  DEPENDS base raft kv replica node wire storage settings frontend proxy disk check
  PRIVATE_DEPENDS fmt::fmt)
