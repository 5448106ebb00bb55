{{- if .Values.backup.schedule }}
{{- $folder := printf "/backups/%v" .Values.backup.folder | squote }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backups
  annotations: { helm.sh/resource-policy: keep }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: {{ .Values.backup.storage }} } }
  {{- with .Values.backup.storageClass }}
  storageClassName: {{ . }}
  {{- end }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
spec:
  schedule: {{ quote .Values.backup.schedule }}
  suspend: {{ .Values.maintenance }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        spec:
          restartPolicy: Never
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
                  balsa backup create {{ $folder }} --timeout 1m
                  balsa backup prune {{ $folder }} --keep {{ .Values.backup.keep }}
{{- end }}
