# Profile-guided optimization of the node, with which a write costs a tenth less CPU.
#
# Before any layer is compiled, the target `profile` builds a kvstore that counts its branches, in a
# build directory of its own, and runs train.sh with it. The counts of each object are then put
# where this build's object will be: GCC looks for them there.
#
# This file is also the script that does the last two steps.
if(CMAKE_SCRIPT_MODE_FILE)
  cmake_policy(VERSION 3.25)
  set(stamp "${COUNTING_DIR}/trained")
  if(NOT EXISTS "${BINARY_DIR}/profiled.hpp")
    file(TOUCH "${BINARY_DIR}/profiled.hpp")
  elseif(EXISTS "${stamp}" AND NOT "${COUNTING_DIR}/kvstore" IS_NEWER_THAN "${stamp}")
    return()
  endif()
  file(GLOB_RECURSE old "${COUNTING_DIR}/cpp/*.gcda" "${BINARY_DIR}/cpp/*.gcda")
  file(REMOVE ${old} "${stamp}")
  execute_process(COMMAND timeout --kill-after=30 900
                          sh "${CMAKE_CURRENT_LIST_DIR}/train.sh" "${COUNTING_DIR}"
                  WORKING_DIRECTORY "${COUNTING_DIR}" RESULT_VARIABLE status)
  file(GLOB_RECURSE counts RELATIVE "${COUNTING_DIR}" "${COUNTING_DIR}/cpp/*.gcda")
  if(status OR NOT counts)
    message(WARNING "Three nodes gave no profile here (exit code ${status}). The node is built "
                    "without one: it will be about a tenth slower.")
    return()
  endif()
  foreach(file IN LISTS counts)
    configure_file("${COUNTING_DIR}/${file}" "${BINARY_DIR}/${file}" COPYONLY)
  endforeach()
  file(TOUCH "${stamp}" "${BINARY_DIR}/profiled.hpp")
  return()
endif()

# -w in both: what GCC warns of would differ from one profile to the next. Every other build has the
# warnings, as errors.
if(KVCLUSTER_COUNT_BRANCHES)
  list(APPEND KVCLUSTER_LAYER_OPTIONS -w -fprofile-generate -fno-lto)
  add_link_options(-fprofile-generate)
elseif(KVCLUSTER_PROFILE_GUIDED)
  # What did not run is optimized as usual. The node's threads count without locks, so not exactly.
  list(APPEND KVCLUSTER_LAYER_OPTIONS -w -fprofile-use -fprofile-correction -fprofile-partial-training)
  add_link_options(-w)
  # Empty, and touched with each new profile: all layers are compiled again then.
  list(APPEND KVCLUSTER_LAYER_OPTIONS "-include${CMAKE_BINARY_DIR}/profiled.hpp")
  # The other build has the same tools, libraries and units of compilation.
  set(kv_counting_dir "${CMAKE_BINARY_DIR}/counting")
  separate_arguments(kv_compiler_words UNIX_COMMAND "${CMAKE_CXX_COMPILER_ARG1}")
  list(PREPEND kv_compiler_words "${CMAKE_CXX_COMPILER}")
  set(kv_same_settings "set(CMAKE_CXX_COMPILER [[${kv_compiler_words}]] CACHE STRING \"\")\n")
  get_property(kv_settings DIRECTORY PROPERTY CACHE_VARIABLES)
  list(FILTER kv_settings INCLUDE REGEX "_ROOT(_DIR)?$")
  foreach(name IN LISTS kv_settings
               ITEMS CMAKE_BUILD_TYPE CMAKE_CXX_FLAGS CMAKE_EXE_LINKER_FLAGS CMAKE_MAKE_PROGRAM
                     CMAKE_PREFIX_PATH CMAKE_TOOLCHAIN_FILE CMAKE_UNITY_BUILD KVCLUSTER_BUILD_TESTS
                     KVCLUSTER_STATIC_LIBRARIES KVCLUSTER_WHOLE_PROGRAM)
    if(DEFINED ${name})
      string(APPEND kv_same_settings "set(${name} [[${${name}}]] CACHE STRING \"\" FORCE)\n")
    endif()
  endforeach()
  file(WRITE "${kv_counting_dir}/settings.cmake" "${kv_same_settings}")
  add_custom_target(profile
    COMMAND "${CMAKE_COMMAND}" -S "${PROJECT_SOURCE_DIR}" -B "${kv_counting_dir}" --log-level=WARNING
            -G "${CMAKE_GENERATOR}" -C "${kv_counting_dir}/settings.cmake"
            -DKVCLUSTER_COUNT_BRANCHES=ON
    COMMAND "${CMAKE_COMMAND}" --build "${kv_counting_dir}" --target kvstore kv_bench
    COMMAND "${CMAKE_COMMAND}" "-DCOUNTING_DIR=${kv_counting_dir}" "-DBINARY_DIR=${CMAKE_BINARY_DIR}"
            -P "${CMAKE_CURRENT_LIST_FILE}"
    BYPRODUCTS "${CMAKE_BINARY_DIR}/profiled.hpp"
    COMMENT "Building and running a node that counts its branches"
    USES_TERMINAL VERBATIM)
endif()
