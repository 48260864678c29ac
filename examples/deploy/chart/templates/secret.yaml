{{- if not (or .Values.existingSecret (.Values.edge).only) }}
{{- /* An upgrade cannot add a key to an immutable secret, so the token that 0.1.0 did not have gets its own. */}}
{{- $keysByName := dict
  (include "hypercache.secretName" .) (list "mesh-secret" "requirepass" "http-token" "http-read-token")
  (include "hypercache.metricsSecretName" .) (list "http-metrics-token")
}}
{{- range $name, $keys := $keysByName }}
{{- $present := (lookup "v1" "Secret" $.Release.Namespace $name).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "hypercache.metadata" $ | nindent 2 }}
  # It outlives the release, as the volumes do.
  annotations: { helm.sh/resource-policy: keep }
# "helm template" generates new values each time, which would lock out all clients. So Kubernetes must refuse them: set existingSecret.
immutable: true
data:
  {{- range $keys }}
  {{ . }}: {{ get $present . | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
{{- end }}
{{- end }}
