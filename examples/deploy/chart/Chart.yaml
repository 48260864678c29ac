apiVersion: v2
name: hypercache
description: A quorum-replicated cache mesh that speaks the Redis protocol
type: application
version: 0.2.0
appVersion: 0.2.0
