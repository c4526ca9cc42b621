# Whole clusters in one process: natter-sim runs random workloads, test_* single situations.
set(sources allocations.c client.c dial.c faults.c history_oracle.c hold_workload.c host.c job_oracle.c
    job_workload.c key_workload.c knowledge.c leaf.c lookupd.c losses.c mesh.c network.c node.c oracle.c pick.c sim.c
    socket.c stores.c trace.c users.c value_oracle.c value_workload.c ways.c wishes.c workload.c)

add_library(natter_sim OBJECT ${sources})
target_link_libraries(natter_sim PRIVATE natter_broker natter_lookupd_discovery)
# The product's allocations can fail, and the simulator's own cannot: see allocations.h.
foreach(function malloc calloc realloc strdup)
    target_link_options(natter_sim INTERFACE LINKER:--wrap=${function})
    target_compile_definitions(natter_sim PRIVATE ${function}=__real_${function})
endforeach()
target_link_options(natter_sim INTERFACE LINKER:--wrap=getpid) # see trace.c
add_library(natter_sim_main OBJECT main.c figure.c leaf_figure.c lookupd_figure.c)
target_link_libraries(natter_sim_main PRIVATE natter_broker natter_lookupd_console natter_lookupd_discovery)
set(natter_sim_parts natter_sim_main natter_sim natter_broker natter_lookupd_console natter_lookupd_discovery)
add_executable(natter-sim mutation.c)
target_link_libraries(natter-sim PRIVATE ${natter_sim_parts})

# The fixed seeds, in parts that run in parallel. Sanitizers make them about ten times slower, so those builds run
# only every fourth seed. Without --all, tests/run runs the first part.
set(parts 4)
if(NATTER_SANITIZE)
    set(parts 16)
endif()
foreach(part RANGE 3)
    if(part GREATER 0)
        set(slow slow)
    endif()
    natter_add_test(sim/fixed_${part} LABELS sim ${slow}
        COMMAND $<TARGET_FILE:natter-sim> --fixed --part ${part}/${parts})
endforeach()
set(parts 1)
if(NATTER_SANITIZE)
    set(parts 4)
endif()
# A client unsubscribes while the node still gathers earlier messages for it.
natter_add_test(sim/unsubscribe_while_gathering LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --seed 198831759813)
# A node resumes with two routes to most others, and must still tell its clients that one has crashed.
natter_add_test(sim/info_with_duplicate_routes LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --seed 269680824178)
# A full route to a crashed node closes after 15 s, and counts its unsent messages 10 s later.
natter_add_test(sim/losses_of_a_full_route LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --seed 196611255390)
natter_add_test(sim/last_values LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --last-values --fixed --part 0/${parts})
# Rare cases: the messages of a node without rules are late or cross others, or a node ends while it sends.
foreach(seed 493 655 1191 1543 1711 4735 11612733166 81809196017 93468366001 106624120046 296293750849 408211765978
        140806094978 478015287448 1041720403859 1066496064455)
    natter_add_test(sim/last_values_${seed} LABELS sim same_in_asan
        COMMAND $<TARGET_FILE:natter-sim> --last-values --seed ${seed})
endforeach()
# The stores exceed the node's limit until the home shard's next turn.
natter_add_test(sim/last_values_late_eviction LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --last-values --seed 460194154465)
# A transfer ends just before the check, and a reader's shard has not had its turn yet.
natter_add_test(sim/last_values_late_delivery LABELS sim same_in_asan
    COMMAND $<TARGET_FILE:natter-sim> --last-values --seed 597785206052)
# A node trims a history during a transfer, and crashes before it has sent the newer messages. With the last
# seed, a third node has copied the partner meanwhile.
foreach(seed 633195354548 938767726156 523511458040)
    natter_add_test(sim/last_values_trimmed_${seed} LABELS sim same_in_asan
        COMMAND $<TARGET_FILE:natter-sim> --last-values --seed ${seed})
endforeach()
# The idle reader of a single subscription resumes with an id from before a reload.
natter_add_test(sim/last_values_idle_reader LABELS sim same_in_asan
    COMMAND $<TARGET_FILE:natter-sim> --last-values --seed 907080704078)
# A reader's gap does not fit into the memory, so its connection must get no further message.
natter_add_test(sim/last_values_lost_gap LABELS sim same_in_asan
    COMMAND $<TARGET_FILE:natter-sim> --last-values --seed 131369975615)
natter_add_test(sim/work_queues LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --work-queues --fixed --part 0/${parts})
# A node that has just become ready must not take itself for hung, and keep its jobs.
natter_add_test(sim/work_queues_new_owner LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --work-queues --seed 484974295532)
# During a handover, all jobs of one subject are behind a request whose caller has just left.
natter_add_test(sim/work_queues_departed_caller LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --work-queues --seed 492613560884)
# The same at the node of a worker, whose other jobs wait behind that request for half a second.
natter_add_test(sim/work_queues_departed_caller_at_worker LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --work-queues --seed 201955262149)
# A request behind such a one comes from a new node, and reaches its worker before the route between their nodes.
natter_add_test(sim/work_queues_new_caller_behind_departed LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --work-queues --seed 934908840068)
# The owner changes while jobs return from workers that may not receive them.
natter_add_test(sim/work_queues_stale_refusals LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --work-queues --seed 305689120273)
natter_add_test(sim/keys LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --keys --fixed --part 0/${parts})
natter_add_test(sim/holds LABELS sim
    COMMAND $<TARGET_FILE:natter-sim> --holds --fixed --part 0/${parts})
natter_add_test(sim/repeatable LABELS sim
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/expect_repeatable $<TARGET_FILE:natter-sim> 3 6 9)

# The fixed seeds must find each deliberate bug. Sanitizers would add nothing here.
if(NOT NATTER_SANITIZE)
    include(mutations.cmake)
endif()

natter_find_tests(tests test_*.c)
list(TRANSFORM tests REPLACE "^test_" "")
foreach(test ${tests})
    add_executable(test_sim_${test} test_${test}.c)
    target_link_libraries(test_sim_${test} PRIVATE natter_sim natter_broker natter_lookupd_discovery
        natter_flags PkgConfig::CRITERION)
    natter_add_test(sim/test_${test} LABELS sim same_in_asan
        COMMAND $<TARGET_FILE:test_sim_${test}>)
endforeach()
