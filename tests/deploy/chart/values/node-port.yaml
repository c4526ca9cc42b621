external: {type: NodePort, nodePort: 30422, allowAnonymous: [nats]}
