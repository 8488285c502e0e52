kv_layer(script
  SOURCES
    base_library.cpp
    bit_library.cpp
    context.cpp
    lua_engine.cpp
    environment.cpp
    interpreter.cpp
    interpreter_cache.cpp
    json_decoder.cpp
    json_library.cpp
    numbers.cpp
    pack_library.cpp
    pattern.cpp
    redis_library.cpp
    register_function.cpp
    sandbox.cpp
    string_library.cpp
    table_library.cpp
    table_shape.cpp
    values.cpp
  DEPENDS base kv absl::flat_hash_map
  PRIVATE_DEPENDS fmt::fmt kvcluster::dep_lua)
