# A cache of three nodes. Set MESH_SECRET and CACHE_PASSWORD, then: docker compose up --wait
# More: docs/run/deploy.md

x-node: &node
  build:
    context: ../..
    dockerfile: examples/deploy/Dockerfile
  environment:
    HYPERCACHE_SEEDS: cache-1:16379,cache-2:16379,cache-3:16379
    HYPERCACHE_MESH_SECRET: ${MESH_SECRET:?make one with openssl rand -hex 24}
    HYPERCACHE_REQUIREPASS: ${CACHE_PASSWORD:?choose a password for clients}
    # A full cache evicts old keys. Remove this line if the mesh holds queues or locks.
    HYPERCACHE_MAXMEMORY_POLICY: allkeys-lru
  # maxmemory follows this limit.
  mem_limit: 512m
  # A stopping node hands over its keys.
  stop_grace_period: 30s
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]

services:
  cache-1:
    <<: *node
    command: [start, --id, cache-1]
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:8379:8379"]
  cache-2:
    <<: *node
    command: [start, --id, cache-2]
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:8380:8379"]
  cache-3:
    <<: *node
    command: [start, --id, cache-3]
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:8381:8379"]
