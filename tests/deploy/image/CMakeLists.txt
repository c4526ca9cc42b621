# The container image: see README.md. It is the same in every build, so only a release tests it.
if(NATTER_SANITIZE)
    return()
endif()
# Before all other tests of deploy/, so that their time limits do not include it.
natter_add_test(deploy/build_images LABELS deploy slow TIMEOUT 1200 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/build_images)
natter_add_test(deploy/image LABELS deploy slow TIMEOUT 120 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_image
    ${CMAKE_SOURCE_DIR}/tests/unit/support/make_keys)
natter_add_test(deploy/image_guide LABELS deploy slow docs TIMEOUT 120
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_guide)
natter_add_test(deploy/compose LABELS deploy slow TIMEOUT 300 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_compose
    $<TARGET_FILE:natter>)
natter_add_test(deploy/compose_leafnode LABELS deploy slow TIMEOUT 300
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_compose_leafnode $<TARGET_FILE:natter>)
natter_add_test(deploy/compose_streams LABELS deploy slow TIMEOUT 400
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test_compose_streams $<TARGET_FILE:natter>)
