{{- define "hypercache.clientIngress" -}}
- ports: [{ port: 6379 }, { port: 8379 }]
  from:
    # The jobs, and the command line in the pod of a node.
    - podSelector:
        matchLabels:
          {{- include "hypercache.labels" . | nindent 10 }}
    - podSelector: { matchLabels: { {{ include "hypercache.name" . }}-client: "true" } }
    {{- range .Values.networkPolicy.clients }}
    - {{ toJson . }}
    {{- end }}
{{- /* An empty list would admit everybody. */}}
{{- with .Values.networkPolicy.monitoring }}
- ports: [{ port: 8379 }]
  from: {{ toJson . }}
{{- end }}
{{- end }}

{{- if .Values.networkPolicy.enabled }}
{{- $name := include "hypercache.name" . }}
{{- if not (.Values.edge).only }}
# The probes of the kubelet always pass.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- include "hypercache.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "hypercache.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 16379 }, { port: 16379, protocol: UDP }]
      from:
        - podSelector:
            matchLabels:
              {{- include "hypercache.nodeLabels" . | nindent 14 }}
        - podSelector: { matchLabels: { {{ $name }}-edge: "true" } }
    {{- if (.Values.busService).enabled }}
    - ports: [{ port: 16379 }]
      from:
        {{- range .Values.busService.sourceRanges }}
        - ipBlock: { cidr: {{ quote . }} }
        {{- end }}
    {{- end }}
    {{- include "hypercache.clientIngress" . | nindent 4 }}
{{- end }}
{{- if (.Values.edge).replicas }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-edge
  {{- include "hypercache.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "hypercache.edgeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- include "hypercache.clientIngress" . | nindent 4 }}
{{- end }}
{{- end }}
