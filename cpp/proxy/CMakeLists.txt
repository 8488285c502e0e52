kv_layer(proxy
  SOURCES check_result.cpp cluster_choice.cpp distances.cpp node_chooser.cpp probed_link.cpp prober.cpp proxy.cpp
          proxy_endings.cpp proxy_moves.cpp status_pages.cpp stream.cpp
  DEPENDS base wire
  PRIVATE_DEPENDS fmt::fmt)
