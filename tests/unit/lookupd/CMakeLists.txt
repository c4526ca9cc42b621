# Shared by the tests: servers that register (fixture.h), and requests to the API (api_request.h).
add_library(natter_lookupd_fixture OBJECT fixture.c api_request.c)
target_link_libraries(natter_lookupd_fixture PRIVATE natter_lookupd_server natter::jansson PkgConfig::CRITERION)
