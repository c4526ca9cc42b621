# The same experiments with nats-server and with natter: see README.md.
set(with_node ${CMAKE_COMMAND} -E env NATTER_NODE=$<TARGET_FILE:natter-node>
    sh -c ". ${CMAKE_SOURCE_DIR}/tests/system/needs.sh && need_node && exec \"$@\"" -)

natter_add_test(compare/self LABELS compare
    COMMAND ${with_node} ${CMAKE_SOURCE_DIR}/tests/system/node-test ${CMAKE_CURRENT_SOURCE_DIR}/self.test.js)
