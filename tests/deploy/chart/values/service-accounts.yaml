# Pods log in with the tokens of their ServiceAccounts.
serviceAccounts:
  enabled: true
  grants:
    web/front: {publish: [billing.ask], services: [www]}
config:
  work_queues: [{subject: billing.jobs, group: workers, max_wait: 30s}]
