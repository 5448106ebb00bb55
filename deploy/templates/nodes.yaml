{{- $name := .Release.Name }}
{{- $host := printf "$(BALSA_NODE_ID).%s.$(POD_NAMESPACE).svc" $name }}
{{- $founders := int .Values.founders }}
{{- $replicas := kindIs "invalid" .Values.replicas | ternary $founders (int .Values.replicas) }}
{{- if and $replicas (lt $replicas $founders) }}
{{- fail (printf "replicas is %d, but the cluster needs its %d founders; to install a smaller cluster, set founders instead" $replicas $founders) }}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
spec:
  # Headless: it gives each pod a name of its own. The nodes find each other before one is ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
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
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: {{ $name }} } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
spec:
  serviceName: {{ $name }}
  replicas: {{ $replicas }}
  selector: { matchLabels: { app: {{ $name }} } }
  # No node is ready before a majority runs.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update would replace a pod while another is not ready. So a change of
  # the template restarts nothing: run deploy/kubernetes/rollout.sh afterwards.
  # The null removes the defaults that Kubernetes has added to the manifest of an earlier release.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template:
    metadata:
      labels: { app: {{ $name }} }
    spec:
      # On SIGTERM a leader hands over to a follower that has all of its log.
      terminationGracePeriodSeconds: 60
      {{- include "balsa.pod" . | nindent 6 }}
      {{- if .Values.separateMachines }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { app: {{ $name }} } }
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: {{ $name }} } }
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
      volumes:
        - name: certs
          secret: { secretName: {{ $name }}-certs, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage }} } }
        {{- with .Values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
