# Helpers for the integration tests in C. See README.md.
find_library(NATS_LIBRARY nats REQUIRED)

# Nodes as child processes, and raw connections.
add_library(natter_test_node STATIC c/process.c c/node.c c/cluster.c c/wire.c c/pair.c)
target_link_libraries(natter_test_node PUBLIC natter_flags Threads::Threads natter::jansson)
target_compile_definitions(natter_test_node PRIVATE NATTER_NODE_DEFAULT="$<TARGET_FILE:natter-node>")
if(NATTER_SANITIZE)
    target_compile_definitions(natter_test_node PUBLIC NATTER_SANITIZED)
endif()
add_dependencies(natter_test_node natter-node)

# Clients that use libnats or TLS.
add_library(natter_test_clients STATIC c/mixed.c c/numbered.c c/secure.c c/tls_node.c)
target_link_libraries(natter_test_clients PUBLIC natter_test_node natter_net natter::mbedtls ${NATS_LIBRARY})
target_include_directories(natter_test_clients PRIVATE ${CRITERION_INCLUDE_DIRS})
