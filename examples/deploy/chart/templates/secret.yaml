{{- if not .Values.existingSecret }}
{{- $name := include "hypercache.name" . }}
{{- $present := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "hypercache.metadata" . | nindent 2 }}
  # It outlives the release, as the volumes do.
  annotations: { helm.sh/resource-policy: keep }
# "helm template" makes new values each time, which would lock out all clients. So Kubernetes must refuse them: set existingSecret.
immutable: true
data:
  {{- range list "mesh-secret" "requirepass" "http-token" "http-read-token" "http-metrics-token" }}
  {{ . }}: {{ get $present . | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
{{- end }}
