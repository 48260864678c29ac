# A cache of three nodes. It needs your image, and a secret "hypercache" with the four keys that are named below.
# For TLS, add a secret "hypercache-tls" of the type kubernetes.io/tls, and remove "#tls " from all lines of this file.
# To keep the keys through the loss of all pods, remove "#disk ". A backup:
#   kubectl exec hypercache-0 -- hypercache export /data/backup.rdb && kubectl cp hypercache-0:/data/backup.rdb backup.rdb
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
    #tls - { name: rediss, port: 6380, targetPort: rediss }
    #tls - { name: https, port: 8380, targetPort: https }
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
  #disk volumeClaimTemplates:
  #disk   - metadata: { name: data }
  #disk     spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 4Gi } } }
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
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: hypercache }
      volumes:
        # 288 is the mode 0440.
        - { name: secrets, secret: { secretName: hypercache, defaultMode: 288 } }
        #tls - { name: tls, secret: { secretName: hypercache-tls, defaultMode: 288 } }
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
            - { name: HYPERCACHE_MESH_SECRET_FILE, value: /run/secrets/hypercache/mesh-secret }
            - { name: HYPERCACHE_REQUIREPASS_FILE, value: /run/secrets/hypercache/requirepass }
            # Over HTTP the password allows everything. This token is for applications, the next one for Prometheus.
            - { name: HYPERCACHE_HTTP_TOKEN_FILE, value: /run/secrets/hypercache/http-token }
            - { name: HYPERCACHE_HTTP_READ_TOKEN_FILE, value: /run/secrets/hypercache/http-read-token }
            #tls - { name: HYPERCACHE_TLS_PORT, value: "6380" }
            #tls - { name: HYPERCACHE_TLS_CERT_FILE, value: "/run/tls/tls.crt" }
            #tls - { name: HYPERCACHE_TLS_KEY_FILE, value: "/run/tls/tls.key" }
            #tls - { name: HYPERCACHE_TLS_AUTH_CLIENTS, value: "no" }
            #disk - { name: HYPERCACHE_APPENDONLY, value: "yes" }
            #disk - { name: HYPERCACHE_DIR, value: /data }
            # A full cache evicts old keys. Remove this variable if the mesh holds queues or locks.
            - name: HYPERCACHE_MAXMEMORY_POLICY
              value: allkeys-lru
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8379 }
            #tls - { name: rediss, containerPort: 6380 }
            #tls - { name: https, containerPort: 8380 }
            - { name: bus, containerPort: 16379 }
            - { name: gossip, containerPort: 16379, protocol: UDP }
          volumeMounts:
            - { name: secrets, mountPath: /run/secrets/hypercache, readOnly: true }
            #tls - { name: tls, mountPath: /run/tls, readOnly: true }
            #disk - { name: data, mountPath: /data }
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
---
# No other pod reaches a node. It needs a network plugin that enforces policies; the probes of the kubelet always pass.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: hypercache
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: hypercache }
  policyTypes: [Ingress]
  ingress:
    # The nodes, and applications with an edge node.
    - from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: hypercache } }
        - podSelector: { matchLabels: { hypercache-edge: "true" } }
      ports:
        - { port: bus }
        - { port: gossip, protocol: UDP }
    # Applications. To make them use TLS, remove the first two ports.
    - from:
        - podSelector: { matchLabels: { hypercache-client: "true" } }
      ports:
        - { port: redis }
        - { port: http }
        #tls - { port: rediss }
        #tls - { port: https }
    # Prometheus.
    - from:
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports:
        - { port: http }
        #tls - { port: https }
