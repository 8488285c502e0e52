kv_test(settings SOURCES memory_limit_test.cpp node_options_test.cpp quantity_test.cpp setting_table_test.cpp DEPENDS settings)
