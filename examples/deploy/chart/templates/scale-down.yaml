{{- define "hypercache.scale-down" -}}
replicas={{ .Values.replicas }}
# An upgrade without surplus pods must proceed while the mesh is down, because it may be the fix. Two of them may be missing.
getent hosts $(seq -f $name-%g.$name-peers $replicas $((replicas + 2))) | grep . || exit 0
host=$name-0.$name-peers
members=$(hypercache members --host $host)
for number in $(echo "$members" | sed -En "s/^$name-([0-9]+) .*/\1/p" | sort -rn); do
  # Kubernetes would restart a node that stops.
  [ $number -lt $replicas ] || hypercache drain $name-$number --keep-running --host $host
done
{{- end }}
{{- if not (.Values.edge).only }}
# Kubernetes stops all surplus pods at once, and a node with a disk expects to come back. So they leave the mesh first, one at a
# time. If that is not safe, the job fails, and with it the upgrade.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "hypercache.name" . }}-scale-down
  {{- include "hypercache.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    {{- include "hypercache.job" (dict "root" . "script" "scale-down") | nindent 4 }}
{{- end }}
