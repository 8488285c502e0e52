# Checks the compiler before project() does. CMake's own error does not say what to install, and
# CMake would cache a compiler that is too old.

function(kv_compiler_error problem compiler_package advice)
  # The libraries cannot be searched without a compiler, so the command lists all of them.
  file(STRINGS "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/debian_packages.txt" packages
       REGEX "-dev$|^pkgconf$")
  list(PREPEND packages ${compiler_package})
  if(KVCLUSTER_BUILD_PYTHON)
    list(APPEND packages python3-dev)
  endif()
  if(KVCLUSTER_BUILD_TESTS)
    list(APPEND packages libgmock-dev)
  endif()
  list(JOIN packages " " packages)
  message(FATAL_ERROR "${problem} kvcluster needs GCC 12, Clang 19 or newer.\n"
                      "On Debian or Ubuntu, install the compiler and all libraries with:\n"
                      "  sudo apt-get install ${packages}\n${advice}")
endfunction()

function(kv_check_compiler)
  if(CMAKE_CXX_COMPILER)
    set(compiler ${CMAKE_CXX_COMPILER})
  elseif(NOT "$ENV{CXX}" STREQUAL "")
    separate_arguments(compiler UNIX_COMMAND "$ENV{CXX}")
  else()
    find_program(compiler NAMES c++ g++ clang++ NO_CACHE)
  endif()
  separate_arguments(flags UNIX_COMMAND
                     "${CMAKE_CXX_COMPILER_ARG1} $ENV{CXXFLAGS} ${CMAKE_CXX_FLAGS}")
  set(probe "${CMAKE_BINARY_DIR}/CMakeFiles/compiler_probe.cpp")
  file(WRITE "${probe}" "#include <expected>\nstd::expected<int, int> result;\n")
  execute_process(COMMAND ${compiler} ${flags} -std=c++2b -fsyntax-only "${probe}"
                  RESULT_VARIABLE status ERROR_VARIABLE errors)
  list(JOIN compiler " " name)
  if(NOT compiler)
    kv_compiler_error("The C++ compiler is missing." g++ "")
  elseif(NOT status MATCHES "^[0-9]+$")
    kv_compiler_error("The C++ compiler is missing (${name}: ${status})." g++ "")
  elseif(NOT status EQUAL 0)
    message(NOTICE "${errors}")
    kv_compiler_error("The compiler ${name} cannot compile C++23." g++-12
                      "Then build again with CXX=g++-12 in the environment.")
  endif()
endfunction()

# A toolchain file selects its compiler only inside project().
if(NOT CMAKE_TOOLCHAIN_FILE AND NOT DEFINED ENV{CMAKE_TOOLCHAIN_FILE})
  kv_check_compiler()
endif()
