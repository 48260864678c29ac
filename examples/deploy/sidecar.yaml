# An application with an edge node as its sidecar, for the Helm release "hypercache" in the same namespace.
# The application needs only localhost:6379, which survives the loss of any data node. Requires Kubernetes 1.29.
# More: docs/operations/deployment.md
apiVersion: apps/v1
kind: Deployment
metadata: { name: my-app }
spec:
  selector:
    matchLabels: { app: my-app }
  template:
    metadata:
      # The second label admits the pod to the bus ports of the data nodes.
      labels: { app: my-app, hypercache-edge: "true" }
    spec:
      # Their variables would begin with HYPERCACHE_, like directives.
      enableServiceLinks: false
      # The security contexts meet the "restricted" Pod Security level. Your image must not run as root.
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: app
          image: my-app
          env: [{ name: REDIS_URL, value: "redis://127.0.0.1:6379" }]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
      initContainers:
        - name: hypercache
          image: hypercache-mesh:0.4.0
          # It starts before the application, and stops after it.
          restartPolicy: Always
          # Only this pod can connect, so there is no password. To cache reads too, add --max-staleness.
          args: [edge, --bind, 127.0.0.1, --seeds, "dns://hypercache-peers:16379"]
          env:
            - { name: HYPERCACHE_MESH_SECRET_FILE, value: /run/hypercache/edge-key }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # The mesh-name that Helm prints for the release.
            - { name: HYPERCACHE_MESH_NAME, value: "hypercache.$(NAMESPACE)" }
            - name: HYPERCACHE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          volumeMounts: [{ name: edge-key, mountPath: /run/hypercache, readOnly: true }]
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            # As for the data nodes, because the limits on the size of requests follow it.
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # The kubelet cannot reach a loopback port itself.
          startupProbe:
            exec:
              command: [node, -e, "http.get('http://127.0.0.1:8379/readyz', (r) => process.exit(r.statusCode === 200 ? 0 : 1))"]
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 300
      volumes:
        - name: edge-key
          projected:
            sources: [{ secret: { name: hypercache-edge, items: [{ key: edge-key, path: edge-key }] } }]
