# When each alert fires, and when it does not. "promtool test rules" runs this.
#
# With an interval of 1m, the series "0x5 1x10" is 0 in the minutes 0 to 5, and 1 in the minutes 6 to 16. "_x6" are six
# minutes without a value.
rule_files:
  - ../../../deploy/monitoring/alerts.yaml
evaluation_interval: 15s

tests:
  # --- nodes and daemons that are gone ---
  - name: a node that is down for two minutes, and one that was removed
    interval: 1m
    input_series:
      - series: up{job="pods", instance="10.0.0.1:8222", namespace="shop", pod="natter-a"}
        values: 1x5 0x10
      - series: natter_build_info{job="pods", instance="10.0.0.1:8222", namespace="shop", pod="natter-a", name="a"}
        values: 1x5 stale
      - series: up{job="pods", instance="10.0.0.2:8222"}
        values: 1x5 stale
      - series: natter_build_info{job="pods", instance="10.0.0.2:8222", name="b"}
        values: 1x5 stale
      - series: up{job="pods", instance="10.0.0.3:80"} # another application
        values: 0x15
    alert_rule_test:
      - alertname: NatterNodeDown
        eval_time: 7m45s
      - alertname: NatterNodeDown
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: critical
              job: pods
              instance: 10.0.0.1:8222
              namespace: shop
              pod: natter-a
            exp_annotations:
              summary: Node natter-a is not responding
              description: Prometheus has failed to scrape 10.0.0.1:8222 for 2 minutes. Its clients have moved to other nodes, if there are any.
              runbook: docs/reference/alerts.md#natternodedown

  - name: a lookup daemon that is down for two minutes
    interval: 1m
    input_series:
      - series: up{job="daemons", instance="l1:4161"}
        values: 1x5 0x10
      - series: natter_lookupd_build_info{job="daemons", instance="l1:4161"}
        values: 1x5 stale
    alert_rule_test:
      - alertname: NatterLookupdDown
        eval_time: 7m45s
      - alertname: NatterLookupdDown
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: daemons
              instance: l1:4161
            exp_annotations:
              summary: Lookup daemon l1:4161 is not responding
              description: Prometheus has failed to scrape l1:4161 for 2 minutes. Without any lookup daemon, new nodes do not find the cluster.
              runbook: docs/reference/alerts.md#natterlookupddown

  - name: one node disappears, one returns, and one is still known to another daemon
    interval: 1m
    input_series:
      - series: natter_lookupd_lost_node_time_seconds{instance="l1:4161", cluster="shop", node="a", id="NA", reason="closed"}
        values: _x6 360x15 stale
      - series: natter_lookupd_lost_node_time_seconds{instance="l2:4161", cluster="shop", node="a", id="NA", reason="silent"}
        values: _x6 361x15 stale
      - series: natter_lookupd_lost_node_time_seconds{instance="l1:4161", cluster="shop", node="b", id="NB", reason="closed"}
        values: _x6 360x15 stale
      - series: natter_node_subjects{instance="l1:4161", cluster="shop", node="b", id="NB2"}
        values: _x6 0x20
      - series: natter_lookupd_lost_node_time_seconds{instance="l1:4161", cluster="shop", node="c", id="NC", reason="silent"}
        values: _x6 360x15 stale
      - series: natter_node_subjects{instance="l2:4161", cluster="shop", node="c", id="NC"}
        values: 0x30
    alert_rule_test:
      - alertname: NatterNodeLost
        eval_time: 6m45s
      - alertname: NatterNodeLost
        eval_time: 7m
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: shop
              node: a
            exp_annotations:
              summary: Node a has disappeared without draining
              description: The lookup daemons of cluster shop lost node a at 1970-01-01 00:06:01 +0000 UTC. It has crashed, was killed, or its network has failed.
              runbook: docs/reference/alerts.md#natternodelost
      - alertname: NatterNodeLost
        eval_time: 22m

  # --- services ---
  - name: a service that is stopped, one that restarts, and one that only one daemon misses
    interval: 15s
    input_series:
      - series: natter_lookupd_service_healthy_instances{instance="l1:4161", cluster="shop", account="SHOP", service="a"}
        values: 2x3 0x39 stale
      - series: natter_lookupd_service_healthy_instances{instance="l1:4161", cluster="shop", account="SHOP", service="b"}
        values: 1x3 0x2 1x50
      - series: natter_lookupd_service_healthy_instances{instance="l1:4161", cluster="shop", account="SHOP", service="c"}
        values: 0x60
      - series: natter_lookupd_service_healthy_instances{instance="l2:4161", cluster="shop", account="SHOP", service="c"}
        values: 1x60
    alert_rule_test:
      - alertname: NatterServiceDown
        eval_time: 1m45s
      - alertname: NatterServiceDown
        eval_time: 2m
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: shop
              account: SHOP
              service: a
            exp_annotations:
              summary: Service a has no healthy instance
              description: The instances of a in account SHOP have stopped, are not responding, or fail their health checks.
              runbook: docs/reference/alerts.md#natterservicedown
      - alertname: NatterServiceDown
        eval_time: 12m

  # --- nodes that take no clients ---
  - name: a node that drains for 25 seconds, and one that stays unready
    interval: 15s
    input_series:
      - series: natter_ready{job="pods", instance="a:8222"}
        values: 1x4 0x1 stale
      - series: natter_ready{job="pods", instance="b:8222"}
        values: 1x3 0x40
    alert_rule_test:
      - alertname: NatterNodeNotReady
        eval_time: 5m45s
      - alertname: NatterNodeNotReady
        eval_time: 6m
        exp_alerts:
          - exp_labels:
              severity: warning
              job: pods
              instance: b:8222
            exp_annotations:
              summary: Node b:8222 is not ready
              description: /readyz of b:8222 has failed for 5 minutes, and says why. The node is starting, drained, or full.
              runbook: docs/reference/alerts.md#natternodenotready

  - name: a daemon without nodes for a moment, and for a long time
    interval: 1m
    input_series:
      - series: natter_lookupd_nodes_joined_total{instance="l1:4161"}
        values: 3x20
      - series: natter_lookupd_nodes{instance="l1:4161", cluster="shop", state="up"}
        values: 3x2 0x2 3x20
      - series: natter_lookupd_nodes_joined_total{instance="l2:4161"}
        values: 3x20
      - series: natter_lookupd_nodes{instance="l2:4161", cluster="shop", state="up"}
        values: 3x2 0x20
      - series: natter_lookupd_nodes{instance="l2:4161", cluster="shop", state="draining"}
        values: 0x2 3x20
    alert_rule_test:
      - alertname: NatterNoNodeForClients
        eval_time: 7m45s
      - alertname: NatterNoNodeForClients
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: l2:4161
            exp_annotations:
              summary: Lookup daemon l2:4161 has no node for clients
              description: For 5 minutes, the daemon has known no node that accepts clients, so nodes.natter and /connect return none.
              runbook: docs/reference/alerts.md#natternonodeforclients

  # --- messages that are lost ---
  - name: a client that is slow once, and one that is slow again and again
    interval: 1m
    input_series:
      - series: natter_slow_consumers_total{instance="a:8222"}
        values: 0x2 1x40
      - series: natter_slow_consumers_total{instance="b:8222"}
        values: 0x2 1x3 2x3 3x3 4x3 5x3 6x3
    alert_rule_test:
      - alertname: NatterSlowConsumers
        eval_time: 12m45s
      - alertname: NatterSlowConsumers
        eval_time: 14m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: b:8222
            exp_annotations:
              summary: Node b:8222 keeps disconnecting slow consumers
              description: b:8222 has disconnected 2 slow consumers in 10 minutes. They lose their pending messages.
              runbook: docs/reference/alerts.md#natterslowconsumers

  - name: a node that joins late, and one that others refuse
    interval: 15s
    input_series:
      - series: natter_cluster_alone{instance="a:8222", reason="unreachable"}
        values: 0x2 1x3 0x20
      - series: natter_cluster_alone{instance="b:8222", reason="refused"}
        values: 0x2 1x20
    alert_rule_test:
      - alertname: NatterNodeAlone
        eval_time: 1m30s
      - alertname: NatterNodeAlone
        eval_time: 2m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: b:8222
              reason: refused
            exp_annotations:
              summary: Node b:8222 is partitioned from other nodes
              description: b:8222 cannot connect to other nodes of its cluster (refused). Its clients miss the messages published there.
              runbook: docs/reference/alerts.md#natternodealone

  - name: a split raises an alert within two minutes, also with the interval of the Helm chart's PodMonitor
    interval: 30s
    input_series:
      - series: natter_cluster_alone{instance="a:8222", reason="unreachable"}
        values: 0x2 1x20 # alone since a moment after 1m
    alert_rule_test:
      - alertname: NatterNodeAlone
        eval_time: 2m45s
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: a:8222
              reason: unreachable
            exp_annotations:
              summary: Node a:8222 is partitioned from other nodes
              description: a:8222 cannot connect to other nodes of its cluster (unreachable). Its clients miss the messages published there.
              runbook: docs/reference/alerts.md#natternodealone

  - name: a route that is missing for a moment, and one that stays away
    interval: 1m
    input_series:
      - series: natter_build_info{instance="a:8222", cluster="shop", name="a"}
        values: 1x30
      - series: natter_routes{instance="a:8222"}
        values: 2x2 1x3 2x20
      - series: natter_cluster_members_unreachable{instance="a:8222"}
        values: 0x2 1x3 0x20
      - series: natter_build_info{instance="b:8222", cluster="shop", name="b"}
        values: 1x30
      - series: natter_routes{instance="b:8222"}
        values: 2x2 0x20
      - series: natter_cluster_members_unreachable{instance="b:8222"}
        values: 0x2 2x20
    alert_rule_test:
      - alertname: NatterRouteMissing
        eval_time: 7m45s
      - alertname: NatterRouteMissing
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: b:8222
            exp_annotations:
              summary: Node b:8222 is missing routes to other nodes
              description: b:8222 cannot reach 2 of the other nodes. Their clients do not receive each other's messages.
              runbook: docs/reference/alerts.md#natterroutemissing

  - name: a dead machine that stays in DNS, and a missing route in a cluster with a server that is not scraped
    interval: 1m
    input_series:
      - series: natter_build_info{instance="a:8222", cluster="shop", name="a"}
        values: 1x30
      - series: natter_routes{instance="a:8222"}
        values: 1x30
      - series: natter_cluster_members_unreachable{instance="a:8222"}
        values: 1x30
      - series: natter_build_info{instance="b:8222", cluster="shop", name="b"}
        values: 1x30
      - series: natter_routes{instance="b:8222"}
        values: 1x30
      - series: natter_cluster_members_unreachable{instance="b:8222"}
        values: 1x30
      - series: natter_build_info{instance="c:8222", cluster="mixed", name="c"}
        values: 1x30
      - series: natter_routes{instance="c:8222"}
        values: 2x30
      - series: natter_cluster_members_unreachable{instance="c:8222"}
        values: 0x30
      - series: natter_build_info{instance="d:8222", cluster="mixed", name="d"}
        values: 1x30
      - series: natter_routes{instance="d:8222"}
        values: 1x30
      - series: natter_cluster_members_unreachable{instance="d:8222"}
        values: 1x30
    alert_rule_test:
      - alertname: NatterRouteMissing
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: d:8222
            exp_annotations:
              summary: Node d:8222 is missing routes to other nodes
              description: d:8222 cannot reach 1 of the other nodes. Their clients do not receive each other's messages.
              runbook: docs/reference/alerts.md#natterroutemissing

  - name: a hub that is away for a moment, and one that stays away
    interval: 1m
    input_series:
      - series: natter_leafnode_up{instance="a:8222", account="SHOP", remote="hub:7422"}
        values: 1x2 0x3 1x20
      - series: natter_leafnode_up{instance="b:8222", account="SHOP", remote="hub:7422"}
        values: 1x2 0x20
    alert_rule_test:
      - alertname: NatterLeafNodeDown
        eval_time: 7m45s
      - alertname: NatterLeafNodeDown
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: b:8222
              account: SHOP
              remote: hub:7422
            exp_annotations:
              summary: Leaf node b:8222 is not connected to its hub
              description: b:8222 has had no connection to hub:7422 for 5 minutes. Clients of account SHOP cannot exchange messages with the hub.
              runbook: docs/reference/alerts.md#natterleafnodedown

  - name: a daemon that is full for a moment, and one that stays full
    interval: 1m
    input_series:
      - series: natter_lookupd_nodes_incomplete{instance="a:4161"}
        values: 0x2 1x3 0x20
      - series: natter_lookupd_nodes_incomplete{instance="b:4161"}
        values: 0x2 3x20
    alert_rule_test:
      - alertname: NatterLookupdFull
        eval_time: 7m45s
      - alertname: NatterLookupdFull
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: b:4161
            exp_annotations:
              summary: Lookup daemon b:4161 cannot store all subjects
              description: b:4161 ignores subjects of 3 of the nodes. Its responses about subscribers and services are incomplete.
              runbook: docs/reference/alerts.md#natterlookupdfull

  - name: a route that is too slow
    interval: 1m
    input_series:
      - series: natter_messages_lost_total{instance="a:8222",reason="route_full"}
        values: 0x2 100+100x20
      - series: natter_messages_lost_total{instance="a:8222",reason="rate_limit"}
        values: 0x2 100+100x20
    alert_rule_test:
      - alertname: NatterMessagesLost
        eval_time: 7m45s
      - alertname: NatterMessagesLost
        eval_time: 10m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: a:8222
              reason: route_full
            exp_annotations:
              summary: Node a:8222 keeps losing messages (route_full)
              description: a:8222 has lost 500 messages in 5 minutes. The reason is route_full; "natter server report lost" says what to do.
              runbook: docs/reference/alerts.md#nattermessageslost

  # --- early warnings ---
  - name: memory at 85%, and without a limit
    interval: 1m
    input_series:
      - series: natter_memory_used_bytes{instance="a:8222"}
        values: 50x2 85x20
      - series: natter_memory_limit_bytes{instance="a:8222"}
        values: 100x30
      - series: natter_memory_used_bytes{instance="b:8222"}
        values: 85x30
    alert_rule_test:
      - alertname: NatterMemoryNearlyUsedUp
        eval_time: 7m45s
      - alertname: NatterMemoryNearlyUsedUp
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: a:8222
            exp_annotations:
              summary: Node a:8222 uses 85% of its memory
              description: From 85% the node applies backpressure to publishers, and at 100% it disconnects clients.
              runbook: docs/reference/alerts.md#nattermemorynearlyusedup

  - name: a node that is full for a moment, and then for good
    interval: 15s
    input_series:
      - series: natter_memory_full{instance="a:8222"}
        values: 0 1 1 0 1x20
    alert_rule_test:
      - alertname: NatterNodeFull
        eval_time: 1m45s
      - alertname: NatterNodeFull
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:8222"}
            exp_annotations:
              summary: Node a:8222 rejects new clients
              description: Connections and subscriptions fill its memory. More nodes add room for connections and fan-out. History, presence and other distinct subjects need more memory per node.
              runbook: docs/reference/alerts.md#natternodefull

  - name: jobs that keep waiting, also when another node becomes the owner
    interval: 1m
    input_series:
      - series: natter_work_queue_oldest_seconds{instance="a:8222", account="SHOP", subject="jobs", group="workers"}
        values: 2x2 25x2 0x10
      - series: natter_work_queue_oldest_seconds{instance="b:8222", account="SHOP", subject="jobs", group="workers"}
        values: 0x5 25x10
    alert_rule_test:
      - alertname: NatterJobsWait
        eval_time: 7m45s
      - alertname: NatterJobsWait
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, account: SHOP, subject: jobs, group: workers}
            exp_annotations:
              summary: Jobs on jobs are waiting for workers
              description: The oldest job for group workers in account SHOP has waited 25s. Jobs are lost after max_wait.
              runbook: docs/reference/alerts.md#natterjobswait

  - name: certificates that expire in less than a week
    interval: 1m
    input_series:
      - series: natter_certificate_expiry_time_seconds{instance="a:8222", port="clients"}
        values: 605400x30 # 7 days and 10 minutes
      - series: natter_lookupd_certificate_expiry_time_seconds{instance="l1:4161", port="clients"}
        values: 605400x30
      - series: natter_certificate_expiry_time_seconds{instance="b:8222", port="clients"}
        values: 864000x30
    alert_rule_test:
      - alertname: NatterCertificateExpires
        eval_time: 15m
      - alertname: NatterCertificateExpires
        eval_time: 16m
        exp_alerts:
          - exp_labels:
              severity: critical
              instance: a:8222
              port: clients
            exp_annotations:
              summary: The certificate for clients on a:8222 expires soon
              description: It is valid for another 6d 23h 54m 0s. After that, clients cannot connect to this port.
              runbook: docs/reference/alerts.md#nattercertificateexpires
          - exp_labels:
              severity: critical
              instance: l1:4161
              port: clients
            exp_annotations:
              summary: The certificate for clients on l1:4161 expires soon
              description: It is valid for another 6d 23h 54m 0s. After that, clients cannot connect to this port.
              runbook: docs/reference/alerts.md#nattercertificateexpires

  - name: a certificate that is written in two steps, and one that stays invalid
    interval: 1m
    input_series:
      - series: natter_certificates_stale{instance="a:8222"}
        values: 0x2 1x1 0x20
      - series: natter_lookupd_certificates_stale{instance="l1:4161"}
        values: 0x2 1x20
    alert_rule_test:
      - alertname: NatterCertificateRefused
        eval_time: 7m45s
      - alertname: NatterCertificateRefused
        eval_time: 8m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: l1:4161
            exp_annotations:
              summary: l1:4161 cannot read its new certificate
              description: The certificate files have changed, but they are invalid. l1:4161 continues with the old certificate, and would fail to restart.
              runbook: docs/reference/alerts.md#nattercertificaterefused

  - name: a configuration file that stays invalid for a minute
    interval: 15s
    input_series:
      - series: natter_reload_refused{instance="a:8222"}
        values: 0x3 1x20
      - series: natter_lookupd_reload_refused{instance="l1:4161"}
        values: 0x3 1x2 0x20
    alert_rule_test:
      - alertname: NatterReloadRefused
        eval_time: 1m45s
      - alertname: NatterReloadRefused
        eval_time: 2m
        exp_alerts:
          - exp_labels:
              severity: warning
              instance: a:8222
            exp_annotations:
              summary: The configuration file of a:8222 is invalid
              description: a:8222 continues with its old configuration, and would fail to restart.
              runbook: docs/reference/alerts.md#natterreloadrefused
