apiVersion: v2
name: shop
description: A Celery application with kvcluster in place of Redis
version: 1.0.0
dependencies:
  - {name: kvcluster, alias: redis, version: "*"}
