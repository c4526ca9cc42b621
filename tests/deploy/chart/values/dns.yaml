dns: {enabled: true, accounts: ["$G", SHOP], clusterIP: 10.96.0.53}
