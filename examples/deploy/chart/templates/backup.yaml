{{- define "hypercache.backup" -}}
cd /backup
# Left over from a killed job.
rm -f $name.*.part
# A point-in-time snapshot. If it fails, the script ends here: the older files stay, and Kubernetes retries the job.
hypercache export $name.$(date -u +%Y%m%dT%H%M%SZ).rdb --host $name
ls $name.*Z.rdb | head -n -{{ .Values.backup.keep }} | xargs rm -fv
{{- end }}

{{- define "hypercache.restore" -}}
cd /backup
file={{ .Values.backup.restoreFile | default "$(ls $name.*Z.rdb | tail -n 1)" }}
echo "Restoring ${file:?there is no backup of this release: set backup.restoreFile}"
exec hypercache import $file --host $name
{{- end }}

{{- if not (.Values.edge).only }}
{{- with .Values.backup.existingClaim }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "hypercache.name" $ }}-backup
  {{- include "hypercache.metadata" $ | nindent 2 }}
spec:
  schedule: {{ quote $.Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        {{- include "hypercache.job" (dict "root" $ "script" "backup" "claim" .) | nindent 8 }}
---
# It never runs by itself: it is there for "kubectl create job --from". The import refuses a mesh that has keys.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "hypercache.name" $ }}-restore
  {{- include "hypercache.metadata" $ | nindent 2 }}
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        {{- include "hypercache.job" (dict "root" $ "script" "restore" "claim" .) | nindent 8 }}
{{- end }}
{{- end }}
