# KVCLUSTER_STATIC_LIBRARIES, which the wheel sets, removes the runtime dependency on the Debian
# packages used for the build. Programs link those libraries statically. The Python module does too,
# except for LMDB, Lua and Abseil, whose archives are not position-independent. Their shared
# libraries are installed next to the module.
#
# The option does not change compile flags, so both modes share ccache entries.

# kv_install_module(<module> <folder>)
function(kv_install_module module folder)
  if(NOT KVCLUSTER_STATIC_LIBRARIES)
    install(TARGETS ${module} LIBRARY DESTINATION ${folder} COMPONENT wheel EXCLUDE_FROM_ALL)
    return()
  endif()
  # Use RPATH, because RUNPATH does not apply to dependencies between the bundled libraries.
  target_link_options(${module} PRIVATE LINKER:--as-needed LINKER:--disable-new-dtags)
  set_target_properties(${module} PROPERTIES INSTALL_RPATH "$ORIGIN")
  install(TARGETS ${module}
          RUNTIME_DEPENDENCIES PRE_INCLUDE_REGEXES "^lib(lmdb|lua|absl_)" PRE_EXCLUDE_REGEXES "."
          LIBRARY DESTINATION ${folder} COMPONENT wheel EXCLUDE_FROM_ALL)
endfunction()

if(NOT KVCLUSTER_STATIC_LIBRARIES)
  return()
endif()

# kv_link_by_type(<interface target> <shared library>...)
# Makes the target link the static archives into programs and the shared libraries into modules.
function(kv_link_by_type target)
  set(is_program "$<STREQUAL:$<TARGET_PROPERTY:TYPE>,EXECUTABLE>")
  set(items "")
  foreach(library IN LISTS ARGN)
    string(REGEX REPLACE "\\.so[.0-9]*$" ".a" archive "${library}")
    if(NOT EXISTS "${archive}")
      message(FATAL_ERROR "No static archive found next to ${library}")
    endif()
    list(APPEND items "$<IF:${is_program},${archive},${library}>")
  endforeach()
  set_target_properties(${target} PROPERTIES INTERFACE_LINK_LIBRARIES "${items}")
endfunction()

# Collects the shared libraries of an imported target, with each before its dependencies.
function(kv_shared_libraries out target)
  set(found ${${out}})
  get_target_property(configurations ${target} IMPORTED_CONFIGURATIONS)
  if(configurations)
    list(GET configurations 0 configuration)
    get_target_property(library ${target} IMPORTED_LOCATION_${configuration})
    list(REMOVE_ITEM found "${library}")
    list(APPEND found "${library}")
  endif()
  get_target_property(links ${target} INTERFACE_LINK_LIBRARIES)
  foreach(link IN LISTS links)
    if(TARGET "${link}" AND link MATCHES "^absl::")
      kv_shared_libraries(found ${link})
    endif()
  endforeach()
  set(${out} ${found} PARENT_SCOPE)
endfunction()

foreach(target IN ITEMS absl::btree absl::flat_hash_map absl::flat_hash_set absl::inlined_vector
                        absl::node_hash_map)
  set(kv_libraries "")
  kv_shared_libraries(kv_libraries ${target})
  kv_link_by_type(${target} ${kv_libraries})
endforeach()

# Applies kv_link_by_type to kvcluster::dep_<name>.
function(kv_link_dep_by_type name library package)
  find_library(KVCLUSTER_SHARED_${name} ${library})
  mark_as_advanced(KVCLUSTER_SHARED_${name})
  if(NOT KVCLUSTER_SHARED_${name})
    kv_missing("lib${library}.so" ${package})
    kv_fail_if_missing()
  endif()
  kv_link_by_type(kvcluster::dep_${name} "${KVCLUSTER_SHARED_${name}}")
endfunction()
kv_link_dep_by_type(lmdb lmdb liblmdb-dev)
kv_link_dep_by_type(lua lua5.1-c++ liblua5.1-0-dev)

# Debian has no static fmt library, so build one from the headers.
add_library(kvcluster_fmt STATIC cmake/fmt_library.cpp)
get_target_property(kv_fmt_definitions fmt::fmt INTERFACE_COMPILE_DEFINITIONS)
get_target_property(kv_fmt_include fmt::fmt INTERFACE_INCLUDE_DIRECTORIES)
target_compile_definitions(kvcluster_fmt PRIVATE ${kv_fmt_definitions})
target_include_directories(kvcluster_fmt SYSTEM PRIVATE ${kv_fmt_include})
get_target_property(kv_fmt_configurations fmt::fmt IMPORTED_CONFIGURATIONS)
foreach(configuration IN LISTS kv_fmt_configurations)
  set_target_properties(fmt::fmt PROPERTIES
    IMPORTED_LOCATION_${configuration} "${CMAKE_CURRENT_BINARY_DIR}/libkvcluster_fmt.a")
endforeach()
add_dependencies(fmt::fmt kvcluster_fmt)
