kv_layer(wire
  SOURCES output_buffer.cpp gather_buffer.cpp inline_command.cpp link.cpp peer_frame.cpp
          peer_hello.cpp peer_message_codec.cpp probe_report.cpp resp_encoder.cpp resp_parser.cpp
          resp_reply_parser.cpp stream_protocol.cpp
  DEPENDS base raft kv replica absl::flat_hash_map
  PRIVATE_DEPENDS fmt::fmt)
