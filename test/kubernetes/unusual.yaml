# Each value of the chart at an unusual setting.
image: registry.test:5000/logs/balsa:1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
imagePullSecrets: [{ name: registry }]
founders: 4
replicas: 4
separateMachines: true
storage: 1.5Ti
storageClass: test
resources: { requests: { cpu: 0.25 }, limits: { cpu: 2, memory: 3G } }
env: [{ name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
backup:
  schedule: 0 3 29 2 *
  keep: 1000000
  folder: team's backups/2027
  storage: 2000000000
  storageClass: test
monitoring:
  podMonitor: true
  rules: true
  labels: { example.com/prometheus: "true" }
  relabelings: [{ targetLabel: team, replacement: payments }]
nodeSelector: { pool: logs }
tolerations: [{ key: pool, operator: Exists }]
podAnnotations: { example.com/team: "1" }
topologySpreadConstraints:
  - { maxSkew: 2, topologyKey: pool, whenUnsatisfiable: DoNotSchedule, labelSelector: {} }
podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null }
securityContext: { readOnlyRootFilesystem: null }
volumes: [{ name: notes, configMap: { name: notes } }]
volumeMounts: [{ name: notes, mountPath: /notes }]
