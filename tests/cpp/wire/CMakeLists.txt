kv_test(wire
  SOURCES output_buffer_test.cpp gather_buffer_test.cpp inline_command_test.cpp link_test.cpp
          peer_frame_test.cpp peer_hello_test.cpp peer_protocol_test.cpp proxy_protocol_test.cpp
          resp_encoder_test.cpp resp_parser_test.cpp resp_reply_parser_test.cpp
          stream_protocol_test.cpp
  DEPENDS wire)
