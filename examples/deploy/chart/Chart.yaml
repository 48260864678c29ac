apiVersion: v2
name: hypercache
description: A quorum-replicated cache mesh that speaks the Redis protocol
type: application
version: 0.4.0
appVersion: 0.4.0
