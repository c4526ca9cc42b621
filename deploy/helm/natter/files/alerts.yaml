# Alerts for Prometheus: rule_files in prometheus.yaml, or the Helm chart's PrometheusRule.
#
# docs/reference/alerts.md has a section for each alert: what it means, how to check, what to do. `runbook` is its path
# in natter's repository.
#
#   critical   clients cannot connect or miss messages, or soon will: act now
#   warning    some messages are being lost, or the next failure will cause an outage: act today
#
# Scrape job names do not matter. With a PodMonitor, alerts also have the labels namespace and pod.
groups:
  - name: natter
    rules:
      # --- nodes and daemons that are gone ---
      - alert: NatterNodeDown
        expr: up == 0 and on (job, instance) last_over_time(natter_build_info[1d])
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is not responding
          description: Prometheus has failed to scrape {{ $labels.instance }} for 2 minutes. Its clients have moved to other nodes, if there are any.
          runbook: docs/reference/alerts.md#natternodedown

      - alert: NatterNodeLost
        # Lookup daemons show a lost node until its cluster has as many nodes as before. It is back if another daemon
        # has it.
        expr: |
          max by (namespace, cluster, node) (natter_lookupd_lost_node_time_seconds)
          unless on (namespace, cluster, node) natter_node_subjects
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} has disappeared without draining
          description: The lookup daemons of cluster {{ $labels.cluster }} lost node {{ $labels.node }} at {{ $value | humanizeTimestamp }}. It has crashed, was killed, or its network has failed.
          runbook: docs/reference/alerts.md#natternodelost

      - alert: NatterNodeCrashed
        # The process has not ended if another daemon still has it.
        expr: max by (namespace, cluster, node) (natter_lookupd_crashed_node unless on (id) natter_node_subjects)
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} has crashed or was killed
          description: Node {{ $labels.node }} of cluster {{ $labels.cluster }} exited unexpectedly in the last 10 minutes, and was restarted or replaced. Messages that only this node held are lost.
          runbook: docs/reference/alerts.md#natternodecrashed

      - alert: NatterServiceDown
        # A service works if any daemon says so. Daemons forget a service ten minutes after its last instance has ended.
        expr: max by (namespace, cluster, account, service) (natter_lookupd_service_healthy_instances) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Service {{ $labels.service }} has no healthy instance
          description: The instances of {{ $labels.service }} in account {{ $labels.account }} have stopped, are not responding, or fail their health checks.
          runbook: docs/reference/alerts.md#natterservicedown

      - alert: NatterLookupdDown
        expr: up == 0 and on (job, instance) last_over_time(natter_lookupd_build_info[1d])
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Lookup daemon {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is not responding
          description: Prometheus has failed to scrape {{ $labels.instance }} for 2 minutes. Without any lookup daemon, new nodes do not find the cluster.
          runbook: docs/reference/alerts.md#natterlookupddown

      # --- nodes that take no clients ---
      - alert: NatterNodeNotReady
        expr: natter_ready == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is not ready
          description: /readyz of {{ $labels.instance }} has failed for 5 minutes, and says why. The node is starting, drained, or full.
          runbook: docs/reference/alerts.md#natternodenotready

      - alert: NatterNoNodeForClients
        # Every daemon has the first metric, even if no node has registered.
        expr: natter_lookupd_nodes_joined_total unless ignoring (cluster, state) natter_lookupd_nodes{state="up"} > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Lookup daemon {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} has no node for clients
          description: For 5 minutes, the daemon has known no node that accepts clients, so nodes.natter and /connect return none.
          runbook: docs/reference/alerts.md#natternonodeforclients

      # --- messages that are lost ---
      - alert: NatterSlowConsumers
        # One disconnected client does not fire this alert; a client that comes back and is slow again does.
        expr: increase(natter_slow_consumers_total[10m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} keeps disconnecting slow consumers
          description: '{{ $labels.instance }} has disconnected {{ printf "%.0f" $value }} slow consumers in 10 minutes. They lose their pending messages.'
          runbook: docs/reference/alerts.md#natterslowconsumers

      - alert: NatterNodeAlone
        expr: natter_cluster_alone == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is partitioned from other nodes
          description: "{{ $labels.instance }} cannot connect to other nodes of its cluster ({{ $labels.reason }}). Its clients miss the messages published there."
          runbook: docs/reference/alerts.md#natternodealone

      - alert: NatterRouteMissing
        # A dead machine can stay in DNS. So the node must also have fewer routes than there are other scraped nodes, or
        # fewer than another node, which covers routes to servers that are not scraped.
        expr: |
          natter_cluster_members_unreachable > 0 and on (job, instance) (
            natter_routes * on (job, instance) group_right natter_build_info
            < on (namespace, cluster) group_left max by (namespace, cluster) (
              count by (namespace, cluster) (natter_build_info) - 1
              or natter_routes * on (job, instance) group_right natter_build_info
            )
          )
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is missing routes to other nodes
          description: "{{ $labels.instance }} cannot reach {{ $value }} of the other nodes. Their clients do not receive each other's messages."
          runbook: docs/reference/alerts.md#natterroutemissing

      - alert: NatterLeafNodeDown
        expr: natter_leafnode_up == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Leaf node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is not connected to its hub
          description: "{{ $labels.instance }} has had no connection to {{ $labels.remote }} for 5 minutes. Clients of account {{ $labels.account }} cannot exchange messages with the hub."
          runbook: docs/reference/alerts.md#natterleafnodedown

      - alert: NatterMessagesLost
        # Slow consumers have their own alert. The other reasons that are left out are configured, or caused by clients.
        expr: |
          increase(natter_messages_lost_total{reason!~"slow_consumer|publish_denied|rate_limit|mapping|replaced|dropped_oldest|connection_closed|late_response|route_denied|jetstream_domain|store_full"}[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} keeps losing messages ({{ $labels.reason }})
          description: '{{ $labels.instance }} has lost {{ printf "%.0f" $value }} messages in 5 minutes. The reason is {{ $labels.reason }}; "natter server report lost" says what to do.'
          runbook: docs/reference/alerts.md#nattermessageslost

      # --- early warnings ---
      - alert: NatterJobsWait
        # Jobs that are lost fire NatterMessagesLost.
        expr: max by (namespace, account, subject, group) (natter_work_queue_oldest_seconds) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Jobs on {{ $labels.subject }} are waiting for workers
          description: The oldest job for group {{ $labels.group }} in account {{ $labels.account }} has waited {{ $value | humanizeDuration }}. Jobs are lost after max_wait.
          runbook: docs/reference/alerts.md#natterjobswait

      - alert: NatterMemoryNearlyUsedUp
        expr: natter_memory_used_bytes / natter_memory_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} uses {{ $value | humanizePercentage }} of its memory
          description: From 85% the node applies backpressure to publishers, and at 100% it disconnects clients.
          runbook: docs/reference/alerts.md#nattermemorynearlyusedup

      - alert: NatterNodeFull
        expr: natter_memory_full == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} rejects new clients
          description: Connections and subscriptions fill its memory. More nodes add room for connections and fan-out. History, presence and other distinct subjects need more memory per node.
          runbook: docs/reference/alerts.md#natternodefull

      - alert: NatterLookupdFull
        expr: natter_lookupd_nodes_incomplete > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Lookup daemon {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} cannot store all subjects
          description: '{{ $labels.instance }} ignores subjects of {{ $value }} of the nodes. Its responses about subscribers and services are incomplete.'
          runbook: docs/reference/alerts.md#natterlookupdfull

      - alert: NatterCertificateExpires
        expr: |
          (natter_certificate_expiry_time_seconds or natter_lookupd_certificate_expiry_time_seconds) - time() < 7 * 86400
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The certificate for {{ $labels.port }} on {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} expires soon
          description: It is valid for another {{ $value | humanizeDuration }}. After that, clients cannot connect to this port.
          runbook: docs/reference/alerts.md#nattercertificateexpires

      - alert: NatterCertificateRefused
        expr: (natter_certificates_stale or natter_lookupd_certificates_stale) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} cannot read its new certificate'
          description: The certificate files have changed, but they are invalid. {{ $labels.instance }} continues with the old certificate, and would fail to restart.
          runbook: docs/reference/alerts.md#nattercertificaterefused

      - alert: NatterReloadRefused
        expr: (natter_reload_refused or natter_lookupd_reload_refused) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The configuration file of {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is invalid
          description: '{{ $labels.instance }} continues with its old configuration, and would fail to restart.'
          runbook: docs/reference/alerts.md#natterreloadrefused

      # --- features and protocols; NatterJobsWait and NatterServiceDown are above ---
      - alert: NatterNoKeys
        expr: natter_problem{kind="no_keys"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} has no keys for tokens
          description: Clients cannot authenticate at this node with the tokens of one issuer. "natter status" names the issuer and the reason.
          runbook: docs/reference/alerts.md#natternokeys

      - alert: NatterLoginsAtRisk
        expr: natter_problem{kind="logins"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} cannot verify some credentials
          description: It cannot refresh an issuer's keys, or an auth callout service or resolver is not responding. "natter status" has the details.
          runbook: docs/reference/alerts.md#natterloginsatrisk

      - alert: NatterAccountsFail
        expr: natter_problem{kind="operator"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} cannot use an account JWT
          description: The resolver is failing, or a JWT has an unusable part. "natter status" has the details.
          runbook: docs/reference/alerts.md#natteraccountsfail

      - alert: NatterValuesNotStored
        expr: natter_problem{kind="values"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} is missing last values or history
          description: A limit is reached, messages are missing, or a clock is wrong. "natter status" names the account.
          runbook: docs/reference/alerts.md#nattervaluesnotstored

      - alert: NatterProtocolFails
        expr: natter_problem{kind=~"http|mqtt|redis"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ with $labels.pod }}{{ . }}{{ else }}{{ $labels.instance }}{{ end }} cannot serve its {{ $labels.kind }} clients properly
          description: It rejects most requests, publishes wills early, or uses a different separator from other nodes. "natter status" says what to do.
          runbook: docs/reference/alerts.md#natterprotocolfails

      - alert: NatterClientsCutOff
        # Some phones and devices always lose their network, so this needs many clients, and a large part of them.
        expr: |
          sum by (namespace, protocol) (increase(natter_protocol_forced_disconnects_total[10m]))
          > 10 + sum by (namespace, protocol) (natter_protocol_clients) / 2
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Nodes keep disconnecting {{ $labels.protocol }} clients
          description: They have closed {{ printf "%.0f" $value }} connections in 10 minutes. The web UI shows the reasons among the closed clients.
          runbook: docs/reference/alerts.md#natterclientscutoff
