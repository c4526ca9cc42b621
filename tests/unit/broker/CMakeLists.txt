# Shared by the tests of the broker: a node without I/O (fixture.h), its accounts and users (auth_cases.h), other nodes
# (fake_route.h), leaf nodes (fake_leaf.h), and a network for dial_targets alone (cluster/dial_targets_net.h).
add_library(natter_broker_fixture OBJECT fixture.c auth_cases.c texts.c fake_route.c fake_leaf.c
    fake_operator.c cluster/dial_targets_net.c)
target_link_libraries(natter_broker_fixture PRIVATE natter_broker)
