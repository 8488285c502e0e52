# Functions that define layers, tests and programs. A dependency without `::` is a layer.
# Programs list a layer before the layers that it uses. Otherwise an archive is linked twice,
# which GNU ld can reject with "multiple definition" when the objects also contain LTO code.

# Targets that need KVCLUSTER_VERSION declare `DEPENDS version`. The definition is not global, so a
# version change does not rebuild everything.
add_library(kvcluster_version INTERFACE)
add_library(kvcluster::version ALIAS kvcluster_version)
target_compile_definitions(kvcluster_version INTERFACE KVCLUSTER_VERSION="${PROJECT_VERSION}")

# Builds all test binaries. They are excluded from `all` to keep the default build fast.
# A project that adds this directory may have its own target of this name.
if(PROJECT_IS_TOP_LEVEL OR KVCLUSTER_BUILD_TESTS)
  add_custom_target(tests)
endif()
# Ends a test that hangs. Under a sanitizer or on a busy machine, the slowest tests take minutes.
set(KVCLUSTER_TEST_TIMEOUT_S 600)

# `./dev test PATTERN` sets KVCLUSTER_SELECTED_TESTS to a list of test files, and builds this target.
# The selected files and their layers are compiled without unity files, so that an edit recompiles
# one source. Each line of selected_tests.txt names a file and its program.
if(KVCLUSTER_SELECTED_TESTS)
  add_custom_target(selected_tests)
  file(WRITE "${PROJECT_BINARY_DIR}/selected_tests.txt" "")
endif()

# Adds the test binary to `selected_tests` if it has selected files, and removes its other tests.
function(kv_select_tests target)
  file(RELATIVE_PATH directory "${PROJECT_SOURCE_DIR}" "${CMAKE_CURRENT_SOURCE_DIR}")
  get_target_property(sources ${target} SOURCES)
  set(selected "")
  foreach(source IN LISTS sources)
    if("${directory}/${source}" IN_LIST KVCLUSTER_SELECTED_TESTS)
      list(APPEND selected ${source})
      file(APPEND "${PROJECT_BINARY_DIR}/selected_tests.txt"
           "${directory}/${source} ${directory}/${target}\n")
    endif()
  endforeach()
  if(selected)
    list(FILTER sources EXCLUDE REGEX "_test[.]cpp$")
    list(APPEND sources ${selected})
    set_target_properties(${target} PROPERTIES SOURCES "${sources}" UNITY_BUILD OFF)
    add_dependencies(selected_tests ${target})
  endif()
endfunction()

function(kv_dependencies out)
  set(targets "")
  foreach(dependency IN LISTS ARGN)
    if(dependency MATCHES "::")
      list(APPEND targets ${dependency})
    else()
      list(APPEND targets kvcluster::${dependency})
    endif()
  endforeach()
  set(${out} ${targets} PARENT_SCOPE)
endfunction()

# Enables warnings. Imported targets are SYSTEM, so their headers are exempt.
function(kv_warnings target)
  target_compile_options(${target} PRIVATE -Wall -Wextra -Wpedantic -Wshadow -Wconversion)
  if(KVCLUSTER_WARNINGS_AS_ERRORS)
    target_compile_options(${target} PRIVATE -Werror)
  endif()
  if(CMAKE_UNITY_BUILD AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # In a unity build, GCC mistakes the included sources for headers.
    target_compile_options(${target} PRIVATE -Wno-subobject-linkage)
  endif()
endfunction()

# Compiles test code with -Og, which takes a third less time than -O1. -O0 compiles no faster, and
# makes the tests slow. The layers under test keep their own flags.
function(kv_compile_quickly target)
  target_compile_options(${target} PRIVATE "$<$<CONFIG:Release>:-Og>")
endfunction()

# kv_layer(<name> [SOURCES <file>...] [DEPENDS <layer or target>...] [PRIVATE_DEPENDS ...])
# Defines the static library kvcluster::<name>, or an interface library if there are no sources. Its
# headers are included as "<name>/<file>.hpp".
function(kv_layer name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;DEPENDS;PRIVATE_DEPENDS")
  if(arg_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "kv_layer(${name}): unknown arguments ${arg_UNPARSED_ARGUMENTS}")
  endif()
  kv_dependencies(depends ${arg_DEPENDS})
  kv_dependencies(private_depends ${arg_PRIVATE_DEPENDS})
  set(target kvcluster_${name})
  if(arg_SOURCES)
    add_library(${target} STATIC ${arg_SOURCES})
    target_include_directories(${target} PUBLIC "${PROJECT_SOURCE_DIR}/cpp")
    target_link_libraries(${target} PUBLIC ${depends} PRIVATE ${private_depends})
    target_compile_features(${target} PUBLIC cxx_std_23)
    target_compile_options(${target} PRIVATE "${KVCLUSTER_LAYER_OPTIONS}")
    kv_warnings(${target})
    if(KVCLUSTER_SELECTED_TESTS MATCHES "tests/cpp/${name}/")
      set_target_properties(${target} PROPERTIES UNITY_BUILD OFF)
    endif()
    if(TARGET profile)
      add_dependencies(${target} profile)
    endif()
  else()
    add_library(${target} INTERFACE)
    target_include_directories(${target} INTERFACE "${PROJECT_SOURCE_DIR}/cpp")
    target_link_libraries(${target} INTERFACE ${depends} ${private_depends})
  endif()
  add_library(kvcluster::${name} ALIAS ${target})
endfunction()

# kv_test(<name> SOURCES <file>... DEPENDS <layer or target>...)
# Defines the GoogleTest binary <name>_test and registers its tests with CTest. If the binary has
# not been built, CTest reports a failure instead of skipping it.
function(kv_test name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;DEPENDS")
  if(arg_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "kv_test(${name}): unknown arguments ${arg_UNPARSED_ARGUMENTS}")
  endif()
  kv_dependencies(depends ${arg_DEPENDS})
  set(target ${name}_test)
  add_executable(${target} EXCLUDE_FROM_ALL ${arg_SOURCES})
  # Shared test fixtures are included relative to tests/cpp.
  target_include_directories(${target} PRIVATE "${PROJECT_SOURCE_DIR}/cpp"
                                               "${PROJECT_SOURCE_DIR}/tests/cpp")
  target_link_libraries(${target} PRIVATE ${depends} GTest::gmock GTest::gtest_main)
  target_compile_definitions(${target} PRIVATE
                             KV_TEST_DATA_DIR="${PROJECT_SOURCE_DIR}/tests/cpp")
  kv_compile_quickly(${target})
  kv_warnings(${target})
  add_dependencies(tests ${target})
  kv_select_tests(${target})
  gtest_discover_tests(${target} DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 60
                       PROPERTIES TIMEOUT ${KVCLUSTER_TEST_TIMEOUT_S})
endfunction()

# kv_binary(<name> [FOR_TESTS] SOURCES <file>... DEPENDS <layer or target>...)
# Defines an installed program at the root of the build directory. The wheel puts it on PATH.
# With FOR_TESTS, the program belongs to the target `tests` instead of `all`, and is not installed.
function(kv_binary name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "FOR_TESTS" "" "SOURCES;DEPENDS")
  if(arg_UNPARSED_ARGUMENTS)
    message(FATAL_ERROR "kv_binary(${name}): unknown arguments ${arg_UNPARSED_ARGUMENTS}")
  endif()
  kv_dependencies(depends ${arg_DEPENDS})
  add_executable(${name} ${arg_SOURCES})
  target_include_directories(${name} PRIVATE "${PROJECT_SOURCE_DIR}/cpp")
  target_link_libraries(${name} PRIVATE ${depends} kvcluster::version)
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}")
  kv_warnings(${name})
  if(arg_FOR_TESTS)
    set_target_properties(${name} PROPERTIES EXCLUDE_FROM_ALL ON)
    kv_compile_quickly(${name})
    if(KVCLUSTER_BUILD_TESTS)
      add_dependencies(tests ${name})
    endif()
    return()
  endif()
  include(GNUInstallDirs)
  install(TARGETS ${name} RUNTIME DESTINATION "${CMAKE_INSTALL_BINDIR}")
  if(SKBUILD)
    install(TARGETS ${name} RUNTIME DESTINATION "${SKBUILD_SCRIPTS_DIR}"
            COMPONENT wheel EXCLUDE_FROM_ALL)
  endif()
endfunction()
