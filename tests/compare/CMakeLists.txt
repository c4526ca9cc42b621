# The same experiments with nats-server and with natter: see README.md.
set(with_node ${CMAKE_COMMAND} -E env NATTER_NODE=$<TARGET_FILE:natter-node>
    sh -c ". ${CMAKE_SOURCE_DIR}/tests/system/needs.sh && need_node && exec \"$@\"" -)

natter_add_test(compare/self LABELS compare
    COMMAND ${with_node} ${CMAKE_SOURCE_DIR}/tests/system/node-test ${CMAKE_CURRENT_SOURCE_DIR}/self.test.js)

# nats-server's choice of a queue member changes the result of the seeds that are missing here.
natter_add_test(compare/seeds LABELS compare slow TIMEOUT 1200
    COMMAND ${with_node} ${CMAKE_CURRENT_SOURCE_DIR}/run --jobs 4
        1-5 7-23 25-87 89-92 94-150 152-182 184-194 196-200)
