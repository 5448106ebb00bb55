{{- if .Values.backup.schedule }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backups
  annotations: { helm.sh/resource-policy: keep }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: {{ .Values.backup.storage }} } }
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ toString . | trimAll `"` | quote }}
  {{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  suspend: {{ not (not .Values.maintenance) }}
  # With Forbid, a job that cannot start would block all later ones.
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        spec:
          restartPolicy: Never
          # A running backup outlives the job that was replaced: it ignores SIGTERM, and has a week.
          terminationGracePeriodSeconds: 604800
          # The admin pod has mounted the volume on its machine.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector: { matchLabels: { app: {{ .Release.Name }}-admin } }
          {{- include "balsa.adminPod" . | nindent 10 }}
              command:
                - sh
                - -ec
                - |
                  trap : TERM
                  balsa backup create "$1" --timeout 1m
                  balsa backup prune "$1" --keep {{ int .Values.backup.keep }}
                - sh
                - {{ printf "/backups/%v" .Values.backup.folder | quote }}
{{- end }}
