# Whoever may run `kubectl exec` in this pod may do everything to the cluster.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-admin
spec:
  selector: { matchLabels: { app: {{ .Release.Name }}-admin } }
  # Only one machine at a time can mount the volume of the backups.
  strategy: { type: Recreate }
  template:
    metadata:
      labels: { app: {{ .Release.Name }}-admin }
    spec:
      {{- include "balsa.adminPod" . | nindent 6 }}
          {{- include "balsa.idle" . | nindent 10 }}
