autoscaling: {enabled: true, connectionsPerNode: 20000}
resources:
  requests: {cpu: "2", memory: 4Gi}
  limits: {memory: 4Gi}
podDisruptionBudget: {maxUnavailable: 10%}
priorityClassName: messaging
nodeSelector: {pool: messaging}
tolerations: [{key: pool, operator: Equal, value: messaging, effect: NoSchedule}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: {app.kubernetes.io/name: natter}}
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}
serviceAccount: {create: true}
podLabels: {team: shop}
podAnnotations: {example.org/owner: shop}
labels: {example.org/cost-centre: "42"}
extraVolumes: [{name: logs, emptyDir: {}}]
extraVolumeMounts: [{name: logs, mountPath: /var/log/natter}]
