apiVersion: v2
name: kvcluster
description: A replicated, durable, Redis-compatible store
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
