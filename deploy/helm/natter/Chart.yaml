apiVersion: v2
name: natter
description: A clustered publish/subscribe system that speaks the NATS protocols
type: application
version: 1.2.0
appVersion: 1.2.0
kubeVersion: ">=1.29.0-0"
keywords: [nats, messaging, publish-subscribe]
