# A cache of three nodes. It needs your image, and a secret "hypercache" with the keys mesh-secret and password.
# More: docs/run/deploy.md

# For clients: only nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: hypercache
spec:
  selector: { app.kubernetes.io/name: hypercache }
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: http, port: 8379, targetPort: http }
---
# For the nodes: a DNS name for each pod.
apiVersion: v1
kind: Service
metadata:
  name: hypercache-peers
spec:
  clusterIP: None
  # A node becomes ready only after it has found the others.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: hypercache }
  ports:
    - { name: bus, port: 16379, targetPort: bus }
    - { name: gossip, port: 16379, targetPort: gossip, protocol: UDP }
---
# Each key has three copies, and a write needs two.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hypercache
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: hypercache }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: hypercache
spec:
  serviceName: hypercache-peers
  replicas: 3
  # A pod that waits for a quorum must not keep the others from starting. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: { app.kubernetes.io/name: hypercache }
  template:
    metadata:
      labels: { app.kubernetes.io/name: hypercache }
    spec:
      # A stopping node hands over its keys.
      terminationGracePeriodSeconds: 30
      # Their variables would begin with HYPERCACHE_, like directives.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: hypercache }
      containers:
        - name: hypercache
          image: hypercache-mesh:0.1.0
          args: [start]
          env:
            - name: HYPERCACHE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: HYPERCACHE_ADVERTISE
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            # These three are enough for any number of replicas.
            - name: HYPERCACHE_SEEDS
              value: hypercache-0.hypercache-peers:16379,hypercache-1.hypercache-peers:16379,hypercache-2.hypercache-peers:16379
            - name: HYPERCACHE_MESH_SECRET
              valueFrom: { secretKeyRef: { name: hypercache, key: mesh-secret } }
            - name: HYPERCACHE_REQUIREPASS
              valueFrom: { secretKeyRef: { name: hypercache, key: password } }
            # A full cache evicts old keys. Remove this variable if the mesh holds queues or locks.
            - name: HYPERCACHE_MAXMEMORY_POLICY
              value: allkeys-lru
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8379 }
            - { name: bus, containerPort: 16379 }
            - { name: gossip, containerPort: 16379, protocol: UDP }
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            # maxmemory follows this limit. There is no CPU limit: a throttled node delays its quorums.
            limits: { memory: 1Gi }
          # Ready: the node has its keys, so an update may stop the next pod.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # Never /readyz here: a node without a quorum may hold the last copy of the keys.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
