# The Helm chart and the plain manifests. ./install fetches what they need.
natter_find_tests(names *.test.js)
foreach(name ${names})
    natter_add_test(deploy/chart/${name} LABELS deploy slow TIMEOUT 1800 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${name}.test.js)
    set_property(TEST deploy/chart/${name} APPEND PROPERTY ENVIRONMENT
        NATTER_NODE=$<TARGET_FILE:natter-node> NATTER_LOOKUPD=$<TARGET_FILE:natter-lookupd> NATTER_CLI=$<TARGET_FILE:natter>)
endforeach()
# A Kubernetes needs most of a machine with two CPUs.
set_tests_properties(deploy/chart/kubernetes deploy/chart/streams deploy/chart/syncer deploy/chart/live_upgrade
    deploy/chart/pipeline PROPERTIES RESOURCE_LOCK kubernetes)
# Clients that get no CPU time would miss their own time limits.
set_tests_properties(deploy/chart/chaos PROPERTIES RUN_SERIAL ON)
# These take longest, so they start first.
set_tests_properties(deploy/chart/kubernetes PROPERTIES COST 1000)
set_tests_properties(deploy/chart/streams deploy/chart/changes PROPERTIES COST 900)

# What follows from other files: the table of values, lists of options, the manifests.
natter_add_test(deploy/chart/generated LABELS deploy COMMAND ${CMAKE_SOURCE_DIR}/deploy/helm/generate --check)
