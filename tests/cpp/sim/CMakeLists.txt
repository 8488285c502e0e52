kv_test(sim
  SOURCES formation_test.cpp invariants_test.cpp leader_invariants_test.cpp messages_test.cpp
          outages_test.cpp prediction_test.cpp replay_line_test.cpp shrink_test.cpp simulation_test.cpp
          sick_nodes_test.cpp streams_test.cpp time_check_test.cpp
          typed_calls_test.cpp
  DEPENDS sim)
