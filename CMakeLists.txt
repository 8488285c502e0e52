cmake_minimum_required(VERSION 3.25)

# The version is defined only in pyproject.toml.
file(STRINGS "${CMAKE_CURRENT_SOURCE_DIR}/pyproject.toml" kv_version_line
     REGEX "^version = \"[0-9]+\\.[0-9]+\\.[0-9]+\"$" LIMIT_COUNT 1)
string(REGEX MATCH "[0-9]+\\.[0-9]+\\.[0-9]+" kv_version "${kv_version_line}")
if(NOT kv_version)
  message(FATAL_ERROR "pyproject.toml has no line of the form: version = \"X.Y.Z\"")
endif()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS
             "${CMAKE_CURRENT_SOURCE_DIR}/pyproject.toml")

# A build is a user's if pip runs it, or if another project adds this directory. PROJECT_IS_TOP_LEVEL
# is not set yet.
set(kv_own_build OFF)
if(CMAKE_SOURCE_DIR STREQUAL CMAKE_CURRENT_SOURCE_DIR AND NOT SKBUILD)
  set(kv_own_build ON)
endif()

option(KVCLUSTER_BUILD_TESTS "Define the C++ test targets (built by the target `tests`)"
       ${kv_own_build})
option(KVCLUSTER_WARNINGS_AS_ERRORS "Treat compiler warnings as errors" ${kv_own_build})
option(KVCLUSTER_BUILD_PYTHON "Build the Python extension module" OFF)
option(KVCLUSTER_STATIC_LIBRARIES "Link third-party libraries statically (for the wheel)" OFF)
option(KVCLUSTER_WHOLE_PROGRAM
       "Link-time optimization of kvstore, for releases and benchmarks" OFF)
option(KVCLUSTER_COVERAGE "Instrument for gcov" OFF)
option(KVCLUSTER_FUZZ "Instrument for libFuzzer (clang only)" OFF)
set(KVCLUSTER_SANITIZE "" CACHE STRING "Comma-separated sanitizers for -fsanitize=")

list(PREPEND CMAKE_MODULE_PATH "${CMAKE_CURRENT_SOURCE_DIR}/cmake")
include(CompilerCheck)
project(kvcluster VERSION ${kv_version} LANGUAGES CXX
        DESCRIPTION "A Raft-replicated, durable, linearizable key-value store")

include(CMakeDependentOption)
cmake_dependent_option(KVCLUSTER_PROFILE_GUIDED
       "Profile-guided optimization, which compiles the node twice" ON
       "KVCLUSTER_WHOLE_PROGRAM;CMAKE_COMPILER_IS_GNUCXX;NOT CMAKE_CROSSCOMPILING" OFF)

include(BuildFlags)
include(ProfileGuided)
include(Dependencies)
include(StaticLibraries)
include(KvLayer)
include(SourceCommit)

enable_testing()

# The module takes longest to compile, and Ninja starts with the targets that are defined first.
if(KVCLUSTER_BUILD_PYTHON)
  include(PythonModule)
  add_subdirectory(bindings)
endif()

# A layer may depend only on layers listed before it. See docs/internals/architecture.md.
foreach(layer IN ITEMS base raft kv script replica wire migrate net settings storage node frontend server kvstore client
                      proxy kvproxy testing/disk testing/check testing/sim testing/campaign testing/faults)
  add_subdirectory(cpp/${layer})
endforeach()

if(KVCLUSTER_BUILD_TESTS)
  add_subdirectory(tests/cpp)
  add_subdirectory(tests/fuzz)
endif()
