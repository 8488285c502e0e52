# Profile-guided optimization of the server. It reduces the CPU cost of a write by about 10%.
#
# Before any layer is compiled, the `profile` target builds an instrumented server and proxy in a
# separate build directory and runs train.sh on them. It then copies each .gcda file next to the
# corresponding object file of this build, where GCC expects it.
#
# In script mode (cmake -P), this file runs the training and copies the profiles.
if(CMAKE_SCRIPT_MODE_FILE)
  cmake_policy(VERSION 3.25)
  set(stamp "${TRAINING_DIR}/trained")
  if(NOT EXISTS "${BINARY_DIR}/profiled.hpp")
    file(TOUCH "${BINARY_DIR}/profiled.hpp")
  elseif(EXISTS "${stamp}" AND NOT "${TRAINING_DIR}/kvstore" IS_NEWER_THAN "${stamp}"
         AND NOT "${TRAINING_DIR}/kv_proxy" IS_NEWER_THAN "${stamp}")
    return()
  endif()
  file(GLOB_RECURSE old "${TRAINING_DIR}/cpp/*.gcda" "${BINARY_DIR}/cpp/*.gcda")
  file(REMOVE ${old} "${stamp}")
  execute_process(COMMAND timeout --kill-after=30 900
                          sh "${CMAKE_CURRENT_LIST_DIR}/train.sh" "${TRAINING_DIR}"
                  WORKING_DIRECTORY "${TRAINING_DIR}" RESULT_VARIABLE status)
  file(GLOB_RECURSE profiles RELATIVE "${TRAINING_DIR}" "${TRAINING_DIR}/cpp/*.gcda")
  if(status OR NOT profiles)
    message(WARNING "The training run produced no profile (exit code ${status}). The server is "
                    "built without one and will be about 10% slower.")
    return()
  endif()
  foreach(file IN LISTS profiles)
    configure_file("${TRAINING_DIR}/${file}" "${BINARY_DIR}/${file}" COPYONLY)
  endforeach()
  file(TOUCH "${stamp}" "${BINARY_DIR}/profiled.hpp")
  return()
endif()

# Both builds use -w, because GCC's warnings vary with the profile. All other builds treat warnings
# as errors.
if(KVCLUSTER_COUNT_BRANCHES)
  list(APPEND KVCLUSTER_LAYER_OPTIONS -w -fprofile-generate -fno-lto)
  add_link_options(-fprofile-generate)
elseif(KVCLUSTER_PROFILE_GUIDED)
  find_program(KVCLUSTER_REDIS_BENCHMARK redis-benchmark NO_CACHE)
  if(NOT KVCLUSTER_REDIS_BENCHMARK)
    message(FATAL_ERROR "Profile-guided optimization needs redis-benchmark. Install it with:\n"
                        "  sudo apt-get install redis-tools")
  endif()
  # Optimize untrained code normally, and tolerate inexact counters from concurrent threads.
  list(APPEND KVCLUSTER_LAYER_OPTIONS -w -fprofile-use -fprofile-correction -fprofile-partial-training)
  add_link_options(-w)
  # This empty header is touched after each training run to force all layers to recompile.
  list(APPEND KVCLUSTER_LAYER_OPTIONS "-include${CMAKE_BINARY_DIR}/profiled.hpp")
  # The instrumented build must use the same toolchain, libraries and translation units.
  set(kv_training_dir "${CMAKE_BINARY_DIR}/counting")
  separate_arguments(kv_compiler_args UNIX_COMMAND "${CMAKE_CXX_COMPILER_ARG1}")
  list(PREPEND kv_compiler_args "${CMAKE_CXX_COMPILER}")
  set(kv_initial_cache "set(CMAKE_CXX_COMPILER [[${kv_compiler_args}]] CACHE STRING \"\")\n")
  get_property(kv_settings DIRECTORY PROPERTY CACHE_VARIABLES)
  list(FILTER kv_settings INCLUDE REGEX "_ROOT(_DIR)?$")
  foreach(name IN LISTS kv_settings
               ITEMS CMAKE_BUILD_TYPE CMAKE_CXX_FLAGS CMAKE_EXE_LINKER_FLAGS CMAKE_MAKE_PROGRAM
                     CMAKE_PREFIX_PATH CMAKE_TOOLCHAIN_FILE CMAKE_UNITY_BUILD KVCLUSTER_BUILD_TESTS
                     KVCLUSTER_STATIC_LIBRARIES KVCLUSTER_WHOLE_PROGRAM)
    if(DEFINED ${name})
      string(APPEND kv_initial_cache "set(${name} [[${${name}}]] CACHE STRING \"\" FORCE)\n")
    endif()
  endforeach()
  file(WRITE "${kv_training_dir}/settings.cmake" "${kv_initial_cache}")
  add_custom_target(profile
    COMMAND "${CMAKE_COMMAND}" -S "${PROJECT_SOURCE_DIR}" -B "${kv_training_dir}"
            --log-level=WARNING -G "${CMAKE_GENERATOR}" -C "${kv_training_dir}/settings.cmake"
            -DKVCLUSTER_COUNT_BRANCHES=ON
    COMMAND "${CMAKE_COMMAND}" --build "${kv_training_dir}" --target kvstore kv_proxy
    COMMAND "${CMAKE_COMMAND}" "-DTRAINING_DIR=${kv_training_dir}"
            "-DBINARY_DIR=${CMAKE_BINARY_DIR}" -P "${CMAKE_CURRENT_LIST_FILE}"
    BYPRODUCTS "${CMAKE_BINARY_DIR}/profiled.hpp"
    COMMENT "Building and running an instrumented server"
    USES_TERMINAL VERBATIM)
endif()
