# The libraries that the layers may link, as imported targets. If any are missing, the configure step
# fails with one command that installs all of them.

function(kv_missing what package)
  set_property(GLOBAL APPEND PROPERTY kv_missing_names "${what}")
  set_property(GLOBAL APPEND PROPERTY kv_missing_packages ${package})
endfunction()

function(kv_fail_if_missing)
  get_property(names GLOBAL PROPERTY kv_missing_names)
  get_property(packages GLOBAL PROPERTY kv_missing_packages)
  if(NOT packages)
    return()
  endif()
  list(REMOVE_DUPLICATES packages)
  list(JOIN names ", " names)
  list(JOIN packages " " packages)
  message(FATAL_ERROR "Missing build dependencies: ${names}.\n"
                      "On Debian or Ubuntu, install them with:\n"
                      "  sudo apt-get install ${packages}\n")
endfunction()

macro(kv_find_package name package)
  find_package(${name} ${ARGN} QUIET)
  if(NOT ${name}_FOUND)
    kv_missing(${name} ${package})
  endif()
endmacro()

# A plain C or header-only library without CMake files of its own becomes kvcluster::dep_<name>.
function(kv_find_library name header library package)
  find_path(KVCLUSTER_${name}_INCLUDE ${header})
  mark_as_advanced(KVCLUSTER_${name}_INCLUDE)
  if(NOT KVCLUSTER_${name}_INCLUDE)
    kv_missing(${header} ${package})
  endif()
  if(library)
    set(file ${library})
    if(KVCLUSTER_STATIC_LIBRARIES)
      set(file "lib${library}.a")
    endif()
    find_library(KVCLUSTER_${name}_LIBRARY ${file})
    mark_as_advanced(KVCLUSTER_${name}_LIBRARY)
    if(NOT KVCLUSTER_${name}_LIBRARY)
      kv_missing("lib${library}" ${package})
    endif()
  endif()
  add_library(kvcluster::dep_${name} INTERFACE IMPORTED GLOBAL)
  target_include_directories(kvcluster::dep_${name} SYSTEM INTERFACE
                             "${KVCLUSTER_${name}_INCLUDE}")
  if(library)
    target_link_libraries(kvcluster::dep_${name} INTERFACE "${KVCLUSTER_${name}_LIBRARY}")
  endif()
endfunction()

set(THREADS_PREFER_PTHREAD_FLAG ON)
kv_find_package(Threads libc6-dev)
kv_find_package(fmt libfmt-dev)
kv_find_package(spdlog libspdlog-dev)
kv_find_package(CLI11 libcli11-dev)
kv_find_package(absl libabsl-dev)
kv_find_package(nlohmann_json nlohmann-json3-dev)
if(KVCLUSTER_STATIC_LIBRARIES)
  # FindOpenSSL asks pkg-config which libraries libcrypto.a needs. Debian 13's needs zlib and zstd.
  kv_find_package(PkgConfig pkgconf)
  kv_find_library(zlib zlib.h "" zlib1g-dev)
  kv_find_library(zstd zstd.h "" libzstd-dev)
endif()
set(OPENSSL_USE_STATIC_LIBS ${KVCLUSTER_STATIC_LIBRARIES})
kv_find_package(OpenSSL libssl-dev)

kv_find_library(lmdb lmdb.h lmdb liblmdb-dev)
kv_find_library(b2 blake2.h b2 libb2-dev)
# The C++ build raises errors as exceptions, so that destructors run.
kv_find_library(lua lua5.1/lua.hpp lua5.1-c++ liblua5.1-0-dev)
kv_find_library(tcmalloc gperftools/tcmalloc.h tcmalloc_minimal libgoogle-perftools-dev)

kv_find_library(asio asio.hpp "" libasio-dev)
kv_find_library(toml toml++/toml.h "" libtomlplusplus-dev)
kv_find_library(xxhash xxhash.h "" libxxhash-dev)

if(KVCLUSTER_BUILD_TESTS)
  kv_find_package(GTest libgmock-dev)
endif()

if(KVCLUSTER_BUILD_PYTHON)
  find_package(Python 3.11 QUIET COMPONENTS Interpreter Development.Module)
  if(NOT Python_Interpreter_FOUND)
    kv_missing("Python 3.11 or newer" python3-dev)
  elseif(NOT Python_FOUND)
    kv_missing(Python.h python${Python_VERSION_MAJOR}.${Python_VERSION_MINOR}-dev)
  endif()
endif()

kv_fail_if_missing()

# check_lmdb_version() applies the same limits to the library that a program has loaded.
file(STRINGS "${KVCLUSTER_lmdb_INCLUDE}/lmdb.h" kv_lmdb_version
     REGEX "^#define MDB_VERSION_(MAJOR|MINOR|PATCH)")
string(REGEX MATCHALL "[0-9]+" kv_lmdb_version "${kv_lmdb_version}")
list(JOIN kv_lmdb_version "." kv_lmdb_version)
if(kv_lmdb_version VERSION_LESS 0.9 OR kv_lmdb_version VERSION_GREATER 0.9.70)
  message(FATAL_ERROR "${KVCLUSTER_lmdb_INCLUDE}/lmdb.h is from LMDB ${kv_lmdb_version}, but "
                      "kvcluster knows only the page format of LMDB 0.9, up to 0.9.70.\n"
                      "Install that version, and name its files with\n"
                      "  -DKVCLUSTER_lmdb_INCLUDE=DIRECTORY -DKVCLUSTER_lmdb_LIBRARY=FILE\n")
endif()

target_link_libraries(kvcluster::dep_asio INTERFACE Threads::Threads)
target_compile_definitions(kvcluster::dep_asio INTERFACE ASIO_STANDALONE ASIO_NO_DEPRECATED)
