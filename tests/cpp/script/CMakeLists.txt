kv_test(script
  SOURCES
    environment_test.cpp
    function_test.cpp
    language_test.cpp
    library_results_test.cpp
    outcome_test.cpp
    sandbox_test.cpp
    script_test.cpp
  DEPENDS script fmt::fmt)
