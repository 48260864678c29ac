{{- if .Values.serviceMonitor.enabled }}
{{- $name := include "hypercache.name" . }}
{{- $secretsBySuffix := dict }}
{{- if not (.Values.edge).only }}
{{- $_ := set $secretsBySuffix "" (include "hypercache.metricsSecretName" .) }}
{{- end }}
{{- if (.Values.edge).replicas }}
{{- $_ := set $secretsBySuffix "-edge" .Values.edge.existingSecret }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  {{- include "hypercache.metadata" . | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "hypercache.labels" . | nindent 6 }}
  endpoints:
    {{- range $suffix, $secret := $secretsBySuffix }}
    - port: http{{ $suffix }}
      path: /metrics
      interval: {{ $.Values.serviceMonitor.interval }}
      authorization:
        credentials: { name: {{ quote $secret }}, key: http-metrics-token }
      relabelings:
        # The alert rules need one job for each mesh, whose name begins with "hypercache".
        - { action: replace, targetLabel: job, replacement: hypercache/{{ $.Release.Namespace }}/{{ $name }} }
        # The address of a pod changes with each update.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      {{- with $.Values.tls.existingSecret }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}{{ $suffix }}.{{ $.Release.Namespace }}.svc
        ca: { secret: { name: {{ quote . }}, key: ca.crt } }
        {{- if $.Values.tls.authClients }}
        {{- $client := $.Values.serviceMonitor.clientCertificateSecret }}
        {{- if or (not $client) (eq $client .) }}
        {{- fail "with tls.authClients, Prometheus needs a certificate of its own: set serviceMonitor.clientCertificateSecret, and not to tls.existingSecret" }}
        {{- end }}
        cert: { secret: { name: {{ quote $client }}, key: tls.crt } }
        keySecret: { name: {{ quote $client }}, key: tls.key }
        {{- end }}
      {{- end }}
    {{- end }}
{{- end }}
