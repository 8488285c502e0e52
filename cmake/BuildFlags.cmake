# Settings for all targets: language standard, build types, instrumentation and compiler cache.

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
# The executables and the Python module share their object files.
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
# Our functions are never interposed at load time, so allow inlining them despite -fPIC.
add_compile_options(-fno-semantic-interposition)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  # Every command creates and copies small structs. By default GCC uses `rep` instructions, which
  # have a high startup cost, or wide loads, which cause store-forwarding stalls. Release only,
  # because clang-tidy reads the Debug compile commands and rejects -mstringop-strategy.
  add_compile_options("$<$<CONFIG:Release>:-mstringop-strategy=libcall;-fno-tree-slp-vectorize>")
endif()
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
  # Replicas must compute the same results as on x86-64, where `char` is signed and a product is
  # rounded before it is added. -Wno-psabi hides notes about linking with code from GCC 9.
  add_compile_options(-fsigned-char -ffp-contract=off -Wno-psabi)
endif()
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
endif()
# With the default of 8 sources per unit, half of the compile time is spent on headers.
set(CMAKE_UNITY_BUILD_BATCH_SIZE 32)

get_property(kv_multi_config GLOBAL PROPERTY GENERATOR_IS_MULTI_CONFIG)
if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE AND NOT kv_multi_config)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Build type" FORCE)
endif()

# Release omits -g. Debug information contains the build directory, which would prevent the main
# build, the wheel and the tests from sharing ccache entries.
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -DNDEBUG")
set(CMAKE_CXX_FLAGS_DEBUG "-O1 -g -D_GLIBCXX_ASSERTIONS")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g -DNDEBUG")

# Hardening. Sanitizers do not intercept the fortified functions, and Ubuntu predefines the macro.
if(NOT KVCLUSTER_SANITIZE)
  add_compile_options(-fstack-protector-strong -fstack-clash-protection
                      "$<$<CONFIG:Release>:-U_FORTIFY_SOURCE;-D_FORTIFY_SOURCE=2>")
endif()
add_link_options(LINKER:-z,relro,-z,now)
# CMake pads the build tree's RUNPATH with an empty entry, which the loader treats as the current
# directory. Link with the final value instead. Only the Python module has one.
set(CMAKE_BUILD_WITH_INSTALL_RPATH ON)

# Make the file names in failed checks relative to the repository. Mapping the build directory lets
# different build directories share ccache entries.
add_compile_options("-ffile-prefix-map=${PROJECT_BINARY_DIR}=."
                    "-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=")

# The layers become fat LTO objects, because only targets with the property KVCLUSTER_WHOLE_PROGRAM
# are linked with LTO.
set(KVCLUSTER_LAYER_OPTIONS "")
if(KVCLUSTER_WHOLE_PROGRAM AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU"
   AND NOT KVCLUSTER_SANITIZE AND NOT KVCLUSTER_COVERAGE)
  set(KVCLUSTER_LAYER_OPTIONS "$<$<CONFIG:Release>:-flto=auto;-ffat-lto-objects>")
  add_link_options("$<IF:$<BOOL:$<TARGET_PROPERTY:KVCLUSTER_WHOLE_PROGRAM>>,-flto=auto,-fno-lto>")
  # GCC's default inlining budget is too small for this program. With these limits a write takes 8 %
  # fewer instructions. They have no effect as linker options.
  list(APPEND KVCLUSTER_LAYER_OPTIONS
       "$<$<CONFIG:Release>:--param=inline-unit-growth=150;--param=max-inline-insns-auto=40>")
  # Each write calls memcpy and malloc many times.
  list(APPEND KVCLUSTER_LAYER_OPTIONS -fno-plt)
  # GCC 12 reports false positives for moved strings at this level of inlining.
  add_compile_options(-Wno-stringop-overflow -Wno-stringop-overread)
  add_link_options(-Wno-stringop-overflow -Wno-stringop-overread)
endif()

if(KVCLUSTER_SANITIZE)
  add_compile_options(-fsanitize=${KVCLUSTER_SANITIZE} -fno-sanitize-recover=all
                      -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${KVCLUSTER_SANITIZE})
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # GCC's flow analysis loses track of initialization in instrumented code (GCC bug 105562).
    add_compile_options(-Wno-maybe-uninitialized)
  endif()
  if(KVCLUSTER_SANITIZE MATCHES "thread")
    # ThreadSanitizer does not support fences. Asio places them around handlers for code that has no
    # other synchronization. Our handlers are ordered by the io_context's locks.
    add_compile_definitions(ASIO_DISABLE_FENCED_BLOCK)
  endif()
endif()

if(KVCLUSTER_COVERAGE)
  add_compile_options(--coverage -fprofile-update=atomic)
  add_link_options(--coverage)
endif()

if(KVCLUSTER_FUZZ)
  if(NOT CMAKE_CXX_COMPILER_ID MATCHES "Clang")
    message(FATAL_ERROR "KVCLUSTER_FUZZ needs clang++: use `cmake --preset fuzz`")
  endif()
  add_compile_options(-fsanitize=fuzzer-no-link)
endif()

find_program(KVCLUSTER_CCACHE ccache)
mark_as_advanced(KVCLUSTER_CCACHE)
if(KVCLUSTER_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER "${KVCLUSTER_CCACHE}")
endif()

# Lets a program replace operator new. Clang's static ThreadSanitizer runtime defines that operator
# too, so the program uses the shared runtime.
function(kv_replaces_operator_new target)
  if(KVCLUSTER_SANITIZE MATCHES "thread" AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    execute_process(
      COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libclang_rt.tsan-${CMAKE_SYSTEM_PROCESSOR}.so
      OUTPUT_VARIABLE runtime)
    cmake_path(GET runtime PARENT_PATH directory)
    target_link_options(${target} PRIVATE -shared-libsan "LINKER:-rpath,${directory}")
  endif()
endfunction()
