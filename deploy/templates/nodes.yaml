{{- $name := .Release.Name }}
{{- $host := printf "$(BALSA_NODE_ID).%s.$(POD_NAMESPACE).svc" $name }}
{{- $founders := int .Values.founders }}
{{- $replicas := include "balsa.replicas" . | int }}
{{- $last := printf "%s-%d" $name (sub (max $founders $replicas) 1) }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,31}$" $last) }}
{{- fail (printf "the pod %s cannot be a node, whose name begins with a letter, has no dot and has at most 32 characters; choose another name for the release" $last) }}
{{- end }}
{{- if and $replicas (lt $replicas $founders) }}
{{- fail (printf "replicas is %d, but the cluster needs its %d founders; to install a smaller cluster, set founders instead" $replicas $founders) }}
{{- end }}
{{- include "balsa.warnings" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ toYaml $name }}
  labels: { app: {{ toYaml $name }} }
spec:
  # Headless: it gives each pod a name of its own. The nodes find each other before one is ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ toYaml $name }} }
  ports:
    - { name: client, port: 7101 }
    - { name: peer, port: 7201 }
    - { name: http, port: 7301 }
    - { name: kafka, port: 7501 }
---
# A majority must stay, so Kubernetes may take away one node at a time. A pod with an empty
# volume is not ready, and so blocks every eviction, until `balsa members replace` lets it vote.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ toYaml $name }}
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: {{ toYaml $name }} } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ toYaml $name }}
  labels: { app: {{ toYaml $name }} }
spec:
  serviceName: {{ toYaml $name }}
  replicas: {{ $replicas }}
  selector: { matchLabels: { app: {{ toYaml $name }} } }
  # No node is ready before a majority runs.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update would replace a pod while another is not ready. So a change of
  # the template restarts nothing: run deploy/kubernetes/rollout.sh afterwards.
  # The null removes the defaults that Kubernetes has added to the manifest of an earlier release.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template:
    metadata:
      labels: { app: {{ toYaml $name }} }
      {{- if and .Values.podAnnotations (kindIs "map" .Values.podAnnotations) }}
      annotations:
        {{- range $key, $value := .Values.podAnnotations }}
        {{- if not (kindIs "invalid" $value) }}
        {{ quote $key }}: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
        {{- end }}
        {{- end }}
      {{- end }}
    spec:
      # On SIGTERM a leader hands over to a follower that has all of its log.
      terminationGracePeriodSeconds: 60
      {{- include "balsa.pod" . | nindent 6 }}
      # These add to the scheduler's own spreading, which a topologySpreadConstraint turns off.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector: { matchLabels: { app: {{ toYaml $name }} } }
            {{- end }}
          {{- if include "balsa.isOn" .Values.separateMachines }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { app: {{ toYaml $name }} } }
          {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- end }}
      containers:
        - name: balsa
          {{- include "balsa.container" . | nindent 10 }}
          {{- if .Values.maintenance }}
          {{- include "balsa.idle" . | nindent 10 }}
          {{- else }}
          # Later pods join the founders. So the number of pods can change without a restart.
          command:
            - sh
            - -c
            - |
              [ "${BALSA_NODE_ID##*-}" -ge {{ $founders }} ] || exec balsa "${@:-start}"
              exec balsa "${@:-start}" --join {{ include "balsa.founders" (dict "root" . "port" 7201) }}
            - sh
          {{- end }}
          env:
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: BALSA_NODE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: BALSA_DATA_DIR
              value: /data/log
            - name: BALSA_VOTERS
              value: {{ include "balsa.founders" (dict "root" . "port" 7201 "named" true) }}
            - name: BALSA_CLIENTS
              value: {{ include "balsa.founders" (dict "root" . "port" 7101 "named" true) }}
            - { name: BALSA_ADVERTISE_CLIENT, value: "{{ $host }}:7101" }
            - { name: BALSA_ADVERTISE_PEER, value: "{{ $host }}:7201" }
            - { name: BALSA_LISTEN_CLIENT, value: "0.0.0.0:7101" }
            - { name: BALSA_LISTEN_PEER, value: "0.0.0.0:7201" }
            - { name: BALSA_LISTEN_HTTP, value: "0.0.0.0:7301" }
            - { name: BALSA_LISTEN_KAFKA, value: "0.0.0.0:7501" }
            # Commands in the pods use these files, too. They may only read, and change settings.
            - { name: BALSA_TLS_CA, value: /certs/ca.crt }
            - { name: BALSA_TLS_CERT, value: /certs/$(BALSA_NODE_ID).crt }
            - { name: BALSA_TLS_KEY, value: /certs/$(BALSA_NODE_ID).key }
            - { name: BALSA_ENDPOINTS, value: "{{ $host }}:7101" }
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: client, containerPort: 7101 }
            - { name: peer, containerPort: 7201 }
            - { name: http, containerPort: 7301 }
            - { name: kafka, containerPort: 7501 }
          {{- if not .Values.maintenance }}
          # The process answers. It never depends on the other nodes.
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          {{- end }}
          # The node votes in every log, follows its leader and has caught up.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
            # An election in one log may fail one probe.
            failureThreshold: 2
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: certs, mountPath: /certs, readOnly: true }
            {{- range .Values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: certs
          secret: { secretName: {{ $name }}-certs, defaultMode: 288 } # 0440
        {{- range .Values.volumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage }} } }
        {{- with .Values.storageClass }}
        storageClassName: {{ toString . | trimAll `"` | quote }}
        {{- end }}
