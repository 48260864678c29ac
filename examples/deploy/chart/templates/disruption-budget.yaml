{{- if not (.Values.edge).only }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "hypercache.name" . }}
  {{- include "hypercache.metadata" . | nindent 2 }}
spec:
  # Each key has three copies, and a write needs two.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "hypercache.nodeLabels" . | nindent 6 }}
{{- end }}
