apiVersion: v2
name: kvcluster
description: A replicated, durable, Redis-compatible store
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.27.0-0"
