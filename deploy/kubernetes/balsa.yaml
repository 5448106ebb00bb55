# Three nodes and an admin pod, for any namespace. docs/guide/kubernetes.md has the steps.
# scripts/kubernetes-manifest.sh generates this file from the Helm chart.
---
# A majority must stay, so Kubernetes may take away one node at a time. A pod with an empty
# volume is not ready, and so blocks every eviction, until `balsa members replace` lets it vote.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: balsa
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: balsa } }
---
apiVersion: v1
kind: Service
metadata:
  name: balsa
  labels: { app: balsa }
spec:
  # Headless: it gives each pod a name of its own. The nodes find each other before one is ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: balsa }
  ports:
    - { name: client, port: 7101 }
    - { name: peer, port: 7201 }
    - { name: http, port: 7301 }
    - { name: kafka, port: 7501 }
---
# Whoever may run `kubectl exec` in this pod may do everything to the cluster.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: balsa-admin
spec:
  selector: { matchLabels: { app: balsa-admin } }
  # Only one machine at a time can mount the volume of the backups.
  strategy: { type: Recreate }
  template:
    metadata:
      labels: { app: balsa-admin }
    spec:
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - name: certs
          secret: { secretName: balsa-admin, defaultMode: 288 } # 0440
      containers:
        - name: balsa
          image: balsa:latest
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          env:
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: BALSA_ENDPOINTS
              value: balsa-0.balsa.$(POD_NAMESPACE).svc:7101,balsa-1.balsa.$(POD_NAMESPACE).svc:7101,balsa-2.balsa.$(POD_NAMESPACE).svc:7101
            - { name: BALSA_TLS_CA, value: /certs/ca.crt }
            - { name: BALSA_TLS_CERT, value: /certs/admin.crt }
            - { name: BALSA_TLS_KEY, value: /certs/admin.key }
          resources:
            requests: { cpu: 10m, memory: 128Mi }
            limits: {"memory":"2Gi"}
          volumeMounts:
            - { name: certs, mountPath: /certs, readOnly: true }
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait"]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: balsa
  labels: { app: balsa }
spec:
  serviceName: balsa
  replicas: 3
  selector: { matchLabels: { app: balsa } }
  # No node is ready before a majority runs.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update would replace a pod while another is not ready. So a change of
  # the template restarts nothing: run deploy/kubernetes/rollout.sh afterwards.
  # The null removes the defaults that Kubernetes has added to the manifest of an earlier release.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template:
    metadata:
      labels: { app: balsa }
    spec:
      # On SIGTERM a leader hands over to a follower that has all of its log.
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      # These add to the scheduler's own spreading, which a topologySpreadConstraint turns off.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector: { matchLabels: { app: balsa } }
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: { app: balsa } }
      containers:
        - name: balsa
          image: balsa:latest
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          # Later pods join the founders. So the number of pods can change without a restart.
          command:
            - sh
            - -c
            - |
              [ "${BALSA_NODE_ID##*-}" -ge 3 ] || exec balsa "${@:-start}"
              exec balsa "${@:-start}" --join balsa-0.balsa.$(POD_NAMESPACE).svc:7201,balsa-1.balsa.$(POD_NAMESPACE).svc:7201,balsa-2.balsa.$(POD_NAMESPACE).svc:7201
            - sh
          env:
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: BALSA_NODE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: BALSA_DATA_DIR
              value: /data/log
            - name: BALSA_VOTERS
              value: balsa-0=balsa-0.balsa.$(POD_NAMESPACE).svc:7201,balsa-1=balsa-1.balsa.$(POD_NAMESPACE).svc:7201,balsa-2=balsa-2.balsa.$(POD_NAMESPACE).svc:7201
            - name: BALSA_CLIENTS
              value: balsa-0=balsa-0.balsa.$(POD_NAMESPACE).svc:7101,balsa-1=balsa-1.balsa.$(POD_NAMESPACE).svc:7101,balsa-2=balsa-2.balsa.$(POD_NAMESPACE).svc:7101
            - { name: BALSA_ADVERTISE_CLIENT, value: "$(BALSA_NODE_ID).balsa.$(POD_NAMESPACE).svc:7101" }
            - { name: BALSA_ADVERTISE_PEER, value: "$(BALSA_NODE_ID).balsa.$(POD_NAMESPACE).svc:7201" }
            - { name: BALSA_LISTEN_CLIENT, value: "0.0.0.0:7101" }
            - { name: BALSA_LISTEN_PEER, value: "0.0.0.0:7201" }
            - { name: BALSA_LISTEN_HTTP, value: "0.0.0.0:7301" }
            - { name: BALSA_LISTEN_KAFKA, value: "0.0.0.0:7501" }
            # Commands in the pods use these files, too. They may only read, and change settings.
            - { name: BALSA_TLS_CA, value: /certs/ca.crt }
            - { name: BALSA_TLS_CERT, value: /certs/$(BALSA_NODE_ID).crt }
            - { name: BALSA_TLS_KEY, value: /certs/$(BALSA_NODE_ID).key }
            - { name: BALSA_ENDPOINTS, value: "$(BALSA_NODE_ID).balsa.$(POD_NAMESPACE).svc:7101" }
          ports:
            - { name: client, containerPort: 7101 }
            - { name: peer, containerPort: 7201 }
            - { name: http, containerPort: 7301 }
            - { name: kafka, containerPort: 7501 }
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
          # The node votes in every log, follows its leader and has caught up.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
            # An election in one log may fail one probe.
            failureThreshold: 2
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: certs, mountPath: /certs, readOnly: true }
      volumes:
        - name: certs
          secret: { secretName: balsa-certs, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 20Gi } }
