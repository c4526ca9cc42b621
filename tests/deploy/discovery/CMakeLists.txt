if(NOT NATTER_SANITIZE)
    natter_add_test(deploy/discovery LABELS system slow TIMEOUT 300
        COMMAND ${CMAKE_COMMAND} -E env NATTER_BIN=$<TARGET_FILE_DIR:natter> ${CMAKE_CURRENT_SOURCE_DIR}/run)
endif()
