# The broker decides and never waits: it may not see a socket, a thread or the loop.
# Each folder links only those above it in this list.
add_subdirectory(output)
add_subdirectory(account)
add_subdirectory(shard)
add_subdirectory(login)
add_subdirectory(client)
add_subdirectory(link)
add_subdirectory(cluster)
add_subdirectory(leafnode)
add_subdirectory(delivery)
add_subdirectory(work_queue)
add_subdirectory(system_account)
add_subdirectory(operator)
add_subdirectory(session)
add_subdirectory(redis)

add_library(natter_broker INTERFACE)
target_link_libraries(natter_broker INTERFACE natter_redis_session)
