# kv_add_metered_lua(<target> <source>)
# Adds Lua to a static library, as one object whose inner calls go through the functions of <source>
# (cpp/kv/script/lua_meter.hpp says why). Lua is the one that was built as C++: what a script raises
# is an exception, and destroys what it passes.
function(kv_add_metered_lua target source)
  find_library(KVCLUSTER_lua_ARCHIVE liblua5.1-c++.a)
  mark_as_advanced(KVCLUSTER_lua_ARCHIVE)
  if(NOT KVCLUSTER_lua_ARCHIVE)
    kv_missing(liblua5.1-c++.a liblua5.1-0-dev)
  endif()
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${source})
  file(READ ${source} text)
  string(REGEX MATCHALL "(KV_IN_PLACE_OF\\(\"|\"__wrap_)[A-Za-z0-9_]+" wrapped "${text}")
  list(TRANSFORM wrapped REPLACE "^.*\"(__wrap_)?" "--wrap=")
  # Of its libraries, those that scripts have.
  set(wanted lua_newstate luaopen_base luaopen_math luaopen_string luaopen_table)
  list(TRANSFORM wanted PREPEND "--undefined=")
  set(object "${CMAKE_CURRENT_BINARY_DIR}/metered_lua.o")
  add_custom_command(OUTPUT "${object}"
    COMMAND "${CMAKE_LINKER}" -r ${wrapped} ${wanted} "${KVCLUSTER_lua_ARCHIVE}" -o "${object}"
    DEPENDS "${KVCLUSTER_lua_ARCHIVE}" VERBATIM)
  target_sources(${target} PRIVATE "${object}")
endfunction()
