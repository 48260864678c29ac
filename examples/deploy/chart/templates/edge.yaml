{{- if (.Values.edge).replicas }}
{{- $name := include "hypercache.name" . }}
{{- $edge := .Values.edge }}
{{- $scheme := empty .Values.tls.existingSecret | ternary "HTTP" "HTTPS" }}
{{- if and $edge.only (not $edge.seeds) }}
{{- fail "edge.only needs the address of a mesh: set edge.seeds" }}
{{- end }}
{{- $cures := dict
  "(mesh-secret|requirepass|http(-metrics)?-token)(-file)?" "use edge.existingSecret"
  "tls-(port|cert-file|key-file|ca-cert-file|auth-clients)" "use tls"
  "seeds" "use edge.seeds"
  "id|appendonly|virtual-nodes|mesh|http|((bus|https?)-)?port" "remove it"
}}
{{- $shared := pick .Values.config "key-groups" "bind" "tls-cluster" "proto-max-bulk-len" "client-query-buffer-limit" }}
{{- $_ := set $shared "mesh-name" (include "hypercache.meshName" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-edge
  {{- include "hypercache.metadata" . | nindent 2 }}
spec:
  replicas: {{ $edge.replicas }}
  selector:
    matchLabels:
      {{- include "hypercache.edgeLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "hypercache.edgeLabels" . | nindent 8 }}
        {{ $name }}-edge: "true"
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "hypercache.pod" . | nindent 6 }}
      volumes:
        - name: secrets
          projected:
            # The mode 0440.
            defaultMode: 288
            sources:
              - secret: { name: {{ required "edge nodes need their own secret: set edge.existingSecret" $edge.existingSecret | quote }} }
              {{- with without (compact (list .Values.tls.existingSecret)) $edge.existingSecret }}
              # Only these keys, because the same secret may hold the mesh-secret. ca.crt may be missing.
              - secret:
                  name: {{ first . | quote }}
                  optional: true
                  items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }, { key: ca.crt, path: ca.crt }]
              {{- end }}
      containers:
        - name: hypercache
          args: [edge]
          {{- include "hypercache.container" . | nindent 10 }}
            - { name: HYPERCACHE_MESH_SECRET_FILE, value: /run/hypercache/edge-key }
            - { name: HYPERCACHE_HTTP_TOKEN_FILE, value: /run/hypercache/http-token }
            - { name: HYPERCACHE_HTTP_METRICS_TOKEN_FILE, value: /run/hypercache/http-metrics-token }
            - name: HYPERCACHE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: HYPERCACHE_SEEDS, value: {{ $edge.seeds | default (printf "dns://%s-peers:16379" $name) | quote }} }
            {{- include "hypercache.directives" (dict "path" "edge.config" "config" (mergeOverwrite $shared $edge.config) "cures" $cures) | trim | nindent 12 }}
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8379 }
          volumeMounts:
            - { name: secrets, mountPath: /run/hypercache, readOnly: true }
          resources: {{ toJson $edge.resources }}
          # The service still sends new connections for a moment after the pod is deleted.
          lifecycle:
            preStop: { exec: { command: [sleep, "2"] } }
          # Not a readiness probe: a node that loses the mesh must stay in the service, because it still answers cached reads.
          startupProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-edge
  {{- include "hypercache.metadata" . | nindent 2 }}
spec:
  # Cached reads reflect the writes made through the same node, so all connections of a client go to one pod.
  sessionAffinity: ClientIP
  sessionAffinityConfig: { clientIP: { timeoutSeconds: 86400 } }
  selector:
    {{- include "hypercache.edgeLabels" . | nindent 4 }}
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: http-edge, port: 8379, targetPort: http }
{{- else if (.Values.edge).only }}
{{- fail "edge.only would install nothing: set edge.replicas" }}
{{- end }}
