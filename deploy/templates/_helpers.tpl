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

{{/* Prints the number of pods. */}}
{{- define "balsa.replicas" -}}
{{ kindIs "invalid" .Values.replicas | ternary .Values.founders .Values.replicas | int }}
{{- end -}}

{{/* Prints a word if a switch is on. A template would take the string "false" for true. */}}
{{- define "balsa.isOn" -}}
{{- if and . (not (list "false" "no" "off" "0" | has (toString . | lower))) }}on{{ end -}}
{{- end -}}

{{/*
Prints a security context: the defaults in YAML, with the user's fields on top. The defaults are not
in values.yaml, because `--reuse-values` would replace them with those of the installed chart.
*/}}
{{- define "balsa.context" -}}
{{- $context := fromYaml (first .) -}}
{{- range $field, $value := kindIs "map" (last .) | ternary (last .) dict -}}
{{- $_ := set $context $field $value -}}
{{- if list "null" `""` | has (toJson $value) }}{{ $_ := unset $context $field }}{{ end -}}
{{- end -}}
{{- if eq (toJson $context.runAsUser) "0" }}{{ $_ := set $context "runAsNonRoot" false }}{{ end -}}
securityContext:
  {{- toYaml $context | nindent 2 }}
{{- end -}}

{{- define "balsa.podDefaults" -}}
runAsNonRoot: true
runAsUser: 1000
runAsGroup: 1000
fsGroup: 1000
fsGroupChangePolicy: OnRootMismatch
seccompProfile: { type: RuntimeDefault }
{{- end -}}

{{- define "balsa.containerDefaults" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end -}}

{{- define "balsa.pod" -}}
{{ include "balsa.context" (list (include "balsa.podDefaults" .) .Values.podSecurityContext) }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with $value }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "balsa.container" -}}
image: {{ trim .Values.image | trimAll `"` | toYaml }}
imagePullPolicy: IfNotPresent
{{ include "balsa.context" (list (include "balsa.containerDefaults" .) .Values.securityContext) }}
{{- end -}}

{{/* Lists the values that the chart ignores, or that YAML may have changed. A refusal would break values files that work. */}}
{{- define "balsa.warnings" -}}
{{- $unknown := omit .Values "global" "enabled" "image" "imagePullSecrets" "founders" "replicas" "separateMachines"
  "storage" "storageClass" "resources" "env" "volumes" "volumeMounts" "podAnnotations" "topologySpreadConstraints"
  "nodeSelector" "tolerations" "podSecurityContext" "securityContext" "maintenance" "backup" "monitoring" | keys -}}
{{- range omit .Values.backup "schedule" "keep" "folder" "storage" "storageClass" | keys -}}
{{- $unknown = printf "backup.%s" . | append $unknown -}}
{{- end -}}
{{- range omit .Values.monitoring "podMonitor" "rules" "labels" "relabelings" | keys -}}
{{- $unknown = printf "monitoring.%s" . | append $unknown -}}
{{- end -}}
{{- range sortAlpha $unknown }}
# WARNING: the chart has no value {{ quote . }}, and ignores it. Its values.yaml lists all values.
{{- end -}}
{{- range $name, $value := pick .Values "podAnnotations" "podSecurityContext" "securityContext" -}}
{{- if and $value (not (kindIs "map" $value)) }}
# WARNING: {{ $name }} is not a map of fields, so the chart ignores it.
{{- end -}}
{{- end -}}
{{- $texts := dict "storageClass" .Values.storageClass -}}
{{- if .Values.backup.schedule -}}
{{- $_ := set $texts "backup.folder" .Values.backup.folder -}}
{{- $_ := set $texts "backup.storageClass" .Values.backup.storageClass -}}
{{- end -}}
{{- range $name, $value := $texts -}}
{{- if and (not (kindIs "string" $value)) (or $value (eq $name "backup.folder")) }}
# WARNING: {{ $name }} is not text, so the chart uses {{ printf "%v" $value | quote }}. Write the name that you want in quotes, or use --set-string.
{{- end -}}
{{- end -}}
{{- if kindIs "map" .Values.podAnnotations -}}
{{- range $name, $value := .Values.podAnnotations -}}
{{- if and (kindIs "float64" $value) (regexMatch "[.e]|[0-9]{16}" (toJson $value)) }}
# WARNING: the annotation {{ quote $name }} is a number, so the chart uses {{ toJson $value | quote }}. Write it in quotes to keep each digit.
{{- end -}}
{{- end -}}
{{- end -}}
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
