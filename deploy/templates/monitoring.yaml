{{- if include "balsa.isOn" .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector: { matchLabels: { app: {{ .Release.Name }} } }
  podMetricsEndpoints:
    - port: http
      scheme: https
      tlsConfig:
        ca: { secret: { name: {{ .Release.Name }}-certs, key: ca.crt } }
        # Prometheus calls a pod's IP address, which no certificate has. All have this name.
        serverName: localhost
      relabelings:
        - { action: replace, targetLabel: job, replacement: balsa }
        - { action: replace, targetLabel: cluster, replacement: {{ .Release.Name }} }
        # A pod that is replaced keeps its name, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if include "balsa.isOn" .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- .Files.Get "prometheus/balsa.rules.yaml" | nindent 2 }}
{{- end }}
