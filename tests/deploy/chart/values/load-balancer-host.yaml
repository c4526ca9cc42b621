external: {type: LoadBalancer, host: nats.example.org, allowAnonymous: [nats]}
