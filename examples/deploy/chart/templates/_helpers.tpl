{{/* The name of the service for clients. All other names begin with it, and that of a CronJob may have 52 characters. */}}
{{- define "hypercache.name" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,43}$" $name) -}}
{{- fail (printf "%s must begin with a letter, and have no dot and at most 44 characters: choose another release name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* Keeps releases apart that share a secret and inherit each other's pod addresses. It may have 64 characters. */}}
{{- define "hypercache.meshName" -}}
{{- $name := printf "%s.%s" (include "hypercache.name" .) .Release.Namespace -}}
{{- if gt (len $name) 64 -}}
{{- $name = printf "%s-%s" (trunc 55 $name) (sha256sum $name | trunc 8) -}}
{{- end -}}
{{- get .Values.config "mesh-name" | default $name -}}
{{- end }}

{{- define "hypercache.secretName" -}}
{{ .Values.existingSecret | default (include "hypercache.name" .) }}
{{- end }}

{{- define "hypercache.metricsSecretName" -}}
{{ .Values.existingSecret | default (printf "%s-metrics" (include "hypercache.name" .)) }}
{{- end }}

{{- define "hypercache.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The pods of jobs lack the last label, so no service and no disruption budget mistakes them for nodes. */}}
{{- define "hypercache.nodeLabels" -}}
{{ include "hypercache.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "hypercache.edgeLabels" -}}
{{ include "hypercache.labels" . }}
app.kubernetes.io/component: edge
{{- end }}

{{/* It ends with the labels, so that an object can add more. */}}
{{- define "hypercache.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "hypercache.labels" . | nindent 2 }}
{{- end }}

{{/* Settings shared by node pods and job pods. */}}
{{- define "hypercache.pod" -}}
# Their variables would begin with HYPERCACHE_, like directives.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* Settings shared by their containers. It ends with the variables, so that a container can add more. */}}
{{- define "hypercache.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
env:
  - { name: HYPERCACHE_REQUIREPASS_FILE, value: /run/hypercache/requirepass }
  {{- if .Values.tls.existingSecret }}
  - { name: HYPERCACHE_PORT, value: "0" }
  - { name: HYPERCACHE_TLS_PORT, value: "6379" }
  - { name: HYPERCACHE_TLS_CERT_FILE, value: /run/hypercache/tls.crt }
  - { name: HYPERCACHE_TLS_KEY_FILE, value: /run/hypercache/tls.key }
  {{- if .Values.tls.authClients }}
  - { name: HYPERCACHE_TLS_CA_CERT_FILE, value: /run/hypercache/ca.crt }
  {{- else }}
  - { name: HYPERCACHE_TLS_AUTH_CLIENTS, value: "no" }
  {{- end }}
  {{- else if .Values.tls.authClients }}
  {{- fail "tls.authClients needs a certificate: set tls.existingSecret" }}
  {{- end }}
{{- end }}

{{/* Directives as variables. Takes config, its path in the values, and cures: advice for the directives that the chart sets. */}}
{{- define "hypercache.directives" -}}
{{- range $directive, $value := .config }}
{{- range $pattern, $cure := $.cures }}
{{- if regexMatch (printf "^(%s)$" $pattern) $directive }}
{{- fail (printf "%s.%s is set by the chart: %s" $.path $directive $cure) }}
{{- end }}
{{- end }}
- name: HYPERCACHE_{{ $directive | upper | replace "-" "_" }}
  {{- /* Helm reads yes as true, and would write a large number with an exponent. */}}
  {{- if kindIs "bool" $value }}
  value: {{ ternary "yes" "no" $value | quote }}
  {{- else }}
  value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
A job is a client, so it gets neither the mesh-secret nor the tokens. The secrets are optional because Argo CD runs the hook before
the first installation too, when there may be none yet. 288 is the mode 0440.
*/}}
{{- define "hypercache.jobSecretsVolume" -}}
- name: secrets
  projected:
    defaultMode: 288
    sources:
      - secret:
          name: {{ include "hypercache.secretName" . | quote }}
          optional: true
          items: [{ key: requirepass, path: requirepass }]
      {{- with .Values.tls.existingSecret }}
      - secret:
          name: {{ quote . }}
          optional: true
          items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }, { key: ca.crt, path: ca.crt }]
      {{- end }}
{{- end }}

{{/* The pod of a job. Takes root, the name of its script, and optionally a volume claim. */}}
{{- define "hypercache.job" -}}
metadata:
  labels:
    {{- include "hypercache.labels" .root | nindent 4 }}
spec:
  restartPolicy: Never
  {{- include "hypercache.pod" .root | nindent 2 }}
  volumes:
    {{- include "hypercache.jobSecretsVolume" .root | nindent 4 }}
    {{- with .claim }}
    - { name: backup, persistentVolumeClaim: { claimName: {{ quote . }} } }
    {{- end }}
  containers:
    - name: {{ .script }}
      {{- include "hypercache.container" .root | nindent 6 }}
      command:
        - sh
        - -ec
        - |
          name={{ include "hypercache.name" .root }}
          {{- include (print "hypercache." .script) .root | nindent 10 }}
      resources: {{ toJson .root.Values.jobResources }}
      volumeMounts:
        - { name: secrets, mountPath: /run/hypercache, readOnly: true }
        {{- if .claim }}
        - { name: backup, mountPath: /backup }
        {{- end }}
{{- end }}
