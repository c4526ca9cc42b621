# The files of a release. They are the same in every build, so only a release tests them. README.md of the directory
# above has the commands for arm64 and for the second build.
if(NATTER_SANITIZE)
    return()
endif()
natter_add_test(deploy/release LABELS deploy slow TIMEOUT 1200 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_release)
natter_add_test(deploy/workflows LABELS deploy slow TIMEOUT 300 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_workflows)
