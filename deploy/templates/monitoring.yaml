{{- if include "balsa.isOn" .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector: { matchLabels: { app: {{ quote .Release.Name }} } }
  podMetricsEndpoints:
    - port: http
      scheme: https
      tlsConfig:
        ca: { secret: { name: "{{ .Release.Name }}-monitor", key: ca.crt } }
        cert: { secret: { name: "{{ .Release.Name }}-monitor", key: monitor.crt } }
        keySecret: { name: "{{ .Release.Name }}-monitor", key: monitor.key }
        # Prometheus calls a pod's IP address, which no certificate has. All have this name.
        serverName: localhost
      relabelings:
        - { action: replace, targetLabel: job, replacement: balsa }
        - { action: replace, targetLabel: cluster, replacement: {{ quote .Release.Name }} }
        # A pod that is replaced keeps its name, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
        {{- range .Values.monitoring.relabelings }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
{{- if include "balsa.isOn" .Values.monitoring.rules }}
{{- /*
The label "cluster" of our targets would hide an external label of that name, by which alerts are
routed. So alerts prefer the external value, and keep ours in "balsa_cluster". Rules that read
ALERTS must undo that. There Prometheus shows the template itself for a label that came out empty.
*/}}
{{- $cluster := "{{ or $externalLabels.cluster $labels.cluster }}" }}
{{- $labels := dict "cluster" $cluster "balsa_cluster" "{{ $labels.cluster }}" }}
{{- $undone := `label_replace(${0}, "cluster", "$$1", "balsa_cluster", "[{].*|(.+)")` }}
{{- $spec := .Files.Get "prometheus/balsa.rules.yaml" | fromYaml }}
{{- range $spec.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (regexReplaceAll "ALERTS[{].*?[}]" .expr $undone) }}
{{- if .alert }}{{ $_ := merge .labels $labels }}{{ end }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}
