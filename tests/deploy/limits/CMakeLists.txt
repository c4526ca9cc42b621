# A node in a container with little memory. Sanitizers use memory of their own.
if(NATTER_SANITIZE)
    return()
endif()
add_executable(overload overload.c)
target_link_libraries(overload PRIVATE natter_test_node Threads::Threads)
natter_add_test(deploy/limits LABELS slow deploy TIMEOUT 300
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run $<TARGET_FILE:natter-node> $<TARGET_FILE:overload>)

add_executable(cgroup_v2 cgroup_v2.c)
target_link_libraries(cgroup_v2 PRIVATE natter_test_node)
natter_add_test(deploy/cgroup_v2 LABELS slow deploy TIMEOUT 900
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/in-vm $<TARGET_FILE:natter-node> $<TARGET_FILE:cgroup_v2>)
