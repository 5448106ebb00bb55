{{/* Lists the founders' addresses at a port. With "named", each has the form NODE=ADDRESS. */}}
{{- define "balsa.founders" -}}
{{- $name := .root.Release.Name -}}
{{- range $number := until (int .root.Values.founders) -}}
{{- if $number }},{{ end -}}
{{- if $.named }}{{ $name }}-{{ $number }}={{ end -}}
{{ $name }}-{{ $number }}.{{ $name }}.$(POD_NAMESPACE).svc:{{ $.port }}
{{- end -}}
{{- end -}}

{{/* The first process of a container ignores SIGTERM unless it has a handler. */}}
{{- define "balsa.idle" -}}
command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
{{- end -}}

{{- define "balsa.pod" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- end -}}

{{- define "balsa.container" -}}
image: {{ .Values.image }}
imagePullPolicy: IfNotPresent
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}

{{/* A pod with the certificate "admin". It ends inside the container, which still needs a command. */}}
{{- define "balsa.adminPod" -}}
{{ include "balsa.pod" . }}
volumes:
  - name: certs
    secret: { secretName: {{ .Release.Name }}-admin, defaultMode: 288 } # 0440
  {{- if .Values.backup.schedule }}
  - name: backups
    persistentVolumeClaim: { claimName: {{ .Release.Name }}-backups }
  {{- end }}
containers:
  - name: balsa
    {{- include "balsa.container" . | nindent 4 }}
    env:
      - name: POD_NAMESPACE
        valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
      - name: BALSA_ENDPOINTS
        value: {{ include "balsa.founders" (dict "root" . "port" 7101) }}
      - { name: BALSA_TLS_CA, value: /certs/ca.crt }
      - { name: BALSA_TLS_CERT, value: /certs/admin.crt }
      - { name: BALSA_TLS_KEY, value: /certs/admin.key }
    resources:
      requests: { cpu: 10m, memory: 128Mi }
      {{- with (.Values.resources).limits }}
      limits: {{ toJson . }}
      {{- end }}
    volumeMounts:
      - { name: certs, mountPath: /certs, readOnly: true }
      {{- if .Values.backup.schedule }}
      - { name: backups, mountPath: /backups }
      {{- end }}
{{- end -}}
