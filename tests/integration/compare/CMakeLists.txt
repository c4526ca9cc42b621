# The same experiments with nats-server and with natter: see README.md.
set(with_node ${CMAKE_COMMAND} -E env NATTER_NODE=$<TARGET_FILE:natter-node>
    sh -c ". ${CMAKE_SOURCE_DIR}/tests/support/needs.sh && need_node && exec \"$@\"" -)
set(with_packages ${CMAKE_COMMAND} -E env NATTER_NODE=$<TARGET_FILE:natter-node>
    sh -c ". $0/needs.sh && need_node $0/js && exec \"$@\"" ${CMAKE_SOURCE_DIR}/tests/support)

natter_add_test(integration/compare/self LABELS compare
    COMMAND ${with_node} ${CMAKE_SOURCE_DIR}/tests/support/node-test ${CMAKE_CURRENT_SOURCE_DIR}/self.test.js)

# nats-server's choice of a queue member changes the result of the seeds that are missing here.
natter_add_test(integration/compare/seeds LABELS compare slow TIMEOUT 1200
    COMMAND ${with_node} ${CMAKE_CURRENT_SOURCE_DIR}/run --jobs 4
        1-5 7-23 25-87 89-92 94-150 152-182 184-194 196-200)

# In these setups, the choice of a queue member cannot change the result.
natter_add_test(integration/compare/operator LABELS compare slow
    COMMAND ${with_packages} ${CMAKE_CURRENT_SOURCE_DIR}/run --jobs 4 --operator
        1 3 5 8 21 25 43 45 59 64 70 77 81 115 171 173 182 189 201 203 205 208 209 215 216 224 227 228 249 256 257)
