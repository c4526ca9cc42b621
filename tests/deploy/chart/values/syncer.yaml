syncer: {enabled: true, grants: {shop: [cart, till]}}
serviceAccounts:
  enabled: true
  grants:
    web/front: {services: [www]}
dns: {enabled: true, accounts: ["$G"]}
