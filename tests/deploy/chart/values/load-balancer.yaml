external:
  type: LoadBalancer
  allowAnonymous: [nats]
  port: 4223
  annotations: {service.beta.kubernetes.io/aws-load-balancer-type: external}
  loadBalancerClass: service.k8s.aws/nlb
  sourceRanges: [192.0.2.0/24]
  trafficPolicy: Local
