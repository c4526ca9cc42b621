# The registry does no I/O, so it must not link lib/net or libev.
# Each directory links only those above it in this list.
add_subdirectory(catalog)
add_subdirectory(members)
add_subdirectory(choice)

add_library(natter_registry INTERFACE)
target_link_libraries(natter_registry INTERFACE natter_choice)
