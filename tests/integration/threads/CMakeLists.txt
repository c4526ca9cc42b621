# A cluster with real threads in one process: see README.md.
add_executable(natter-threads main.c traffic.c clients.c nodes.c proxy.c)
target_link_libraries(natter-threads PRIVATE natter_runtime natter_flags Threads::Threads)
add_dependencies(natter_threaded_tests natter-threads)
natter_add_test(integration/threads LABELS integration threads COMMAND $<TARGET_FILE:natter-threads>)
set_tests_properties(integration/threads PROPERTIES COST 30) # ctest starts costly tests first
