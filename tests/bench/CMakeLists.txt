# The load generator and the relay; tests/bench/run uses them.
file(GLOB sources CONFIGURE_DEPENDS *.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/relay.c)
pkg_check_modules(CURL REQUIRED IMPORTED_TARGET libcurl)

add_executable(natter-load ${sources})
target_link_libraries(natter-load PRIVATE natter_load natter_base natter::sodium PkgConfig::CURL Threads::Threads)

add_executable(natter-relay relay.c)
target_link_libraries(natter-relay PRIVATE natter_flags)

if(NATTER_TESTS AND NOT NATTER_FUZZ)
    # Runs every mode briefly, to check that it works. The pattern means: all others.
    set(quick ${CMAKE_CURRENT_SOURCE_DIR}/run --quick --nats none --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/quick LABELS bench slow COMMAND ${quick} --only "!(*neighbour*)")
    natter_add_test(bench/discovery LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/discovery --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/syncer LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/syncer --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/browsers LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/browsers --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/last-values LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/last-values --count 20000 --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/growth LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/growth --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/flush LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/flush --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/configuration LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/configuration --quick --bin ${CMAKE_BINARY_DIR}/bin)
    natter_add_test(bench/callout LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/callout --clients 200 --timeout 45 --only natter --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/accounts LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/accounts --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/queues LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/queues --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/redis LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/redis --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/mqtt LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/mqtt --quick --only mosquitto,natter,nats --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/fanout LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/fanout --quick --only natter,one-shard --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/shards LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/shards --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/end-users LABELS bench slow
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/end-users --quick --build ${CMAKE_BINARY_DIR})
    natter_add_test(bench/interfaces LABELS bench slow
        COMMAND ${CMAKE_COMMAND} -E env NATTER_BIN=${CMAKE_BINARY_DIR}/bin
        ${CMAKE_CURRENT_SOURCE_DIR}/interfaces/run --quick)

    # Some clients flood the node, and another one measures its latency. Sanitizers make the node too slow for that.
    if(NOT NATTER_SANITIZE)
        natter_add_test(bench/neighbour/timed LABELS bench timed COMMAND ${quick} --only "neighbour*")
        natter_add_test(bench/end-users/timed LABELS bench timed
            COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/end-users --build ${CMAKE_BINARY_DIR})
        natter_add_test(bench/failures LABELS bench slow
            COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run_test ${CMAKE_BINARY_DIR}/bin)
    endif()
endif()
