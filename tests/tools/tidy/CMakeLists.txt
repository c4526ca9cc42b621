# The architecture's rules, and a test of each rule.
natter_add_test(tools/tidy/rules LABELS tidy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run)
natter_add_test(tools/tidy/self_test LABELS tidy slow COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --self-test)
set_tests_properties(tools/tidy/rules PROPERTIES COST 30) # ctest starts costly tests first
