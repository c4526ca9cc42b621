# The architecture's rules, and a test of each rule.
natter_add_test(tools/tidy/rules LABELS tidy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run)
natter_add_test(tools/tidy/links LABELS tidy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/links ${CMAKE_BINARY_DIR})
natter_add_test(tools/tidy/self_test LABELS tidy slow COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --self-test)
natter_add_test(tools/tidy/format_js LABELS tidy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/format-js --check)
set_tests_properties(tools/tidy/rules tools/tidy/format_js PROPERTIES COST 30) # ctest starts costly tests first
