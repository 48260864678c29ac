{{- if not (.Values.edge).only }}
# For clients: only nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hypercache.name" . }}
  {{- include "hypercache.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "hypercache.nodeLabels" . | nindent 4 }}
  ports:
    - { name: redis, port: 6379, targetPort: redis }
    - { name: http, port: 8379, targetPort: http }
---
# For the nodes: a DNS name for each pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hypercache.name" . }}-peers
  {{- include "hypercache.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # A node becomes ready only after it has found the others.
  publishNotReadyAddresses: true
  selector:
    {{- include "hypercache.nodeLabels" . | nindent 4 }}
  ports:
    - { name: bus, port: 16379, targetPort: bus }
    - { name: gossip, port: 16379, targetPort: gossip, protocol: UDP }
{{- if (.Values.busService).enabled }}
---
# For edge nodes outside this cluster: one address for all data nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hypercache.name" . }}-bus
  {{- include "hypercache.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.busService.annotations }}
spec:
  type: LoadBalancer
  {{- if not .Values.busService.sourceRanges }}
  {{- fail "busService needs the networks of the edge nodes: set busService.sourceRanges" }}
  {{- end }}
  loadBalancerSourceRanges: {{ toJson .Values.busService.sourceRanges }}
  # Keeps the source address, which the network policy checks.
  externalTrafficPolicy: Local
  selector:
    {{- include "hypercache.nodeLabels" . | nindent 4 }}
  ports:
    - { name: bus, port: 16379, targetPort: bus }
{{- end }}
{{- end }}
