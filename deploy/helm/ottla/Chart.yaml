apiVersion: v2
name: ottla
description: An event-streaming broker that speaks Apache Kafka's protocol
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.32.0-0"
